import { invariant } from "@quorate/base";
import { isEmptyRange, isSingleKey, upperBound } from "../model/key-range";
import { lastKeys } from "./last-keys";
import { openStoredVersions } from "./open-versions";
import { isSpent, type RangeBudget } from "./range-budget";
import { toResponseKeyValues, versionBytes, needsNoValues, isFiltered, matchesFilters } from "./range-rows";
import { SortedRange, type SortedRangeResult } from "./sorted-range";
import { limitsBeforeSorting, sortComparator } from "./sorting";
import type { RangeRequest, RangeResponse, Revision, StoredVersion } from "../model/types";
import { detachedCopy, withoutValue, withValues } from "../rows/stored-version";
import type { Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

/**
 * The minimum `limit` at which a range request is treated as the first page of a paginated list. Requests
 * with a lower limit are frequent, and are rarely followed by a second page.
 */
const PAGE_KEYS_MIN = 100;

/**
 * Serves a range request. The caller must have checked its revision.
 *
 * @param currentRevision The newest revision in the view, which is also the revision of the response.
 * @param shouldCount If false, `count` is 0 and keys after the limit aren't read, unless the request is for a
 *   count only. This saves counting the rest of the range again for each page.
 * @returns Keys and values that the caller may keep.
 */
export function range(
  view: ReadView,
  request: RangeRequest,
  currentRevision: Revision,
  shouldCount = true,
): RangeResponse {
  if (limitsBeforeSorting(request) || isOrderIrrelevant(request)) {
    return readRangeInKeyOrder(view, request, currentRevision, { counting: shouldCount, budget: undefined })
      .response;
  }
  const budget: RangeBudget = { bytes: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
  const sortedResult = readSortedRange(view, request, currentRevision, budget, Number.POSITIVE_INFINITY);
  invariant(
    sortedResult !== undefined && "response" in sortedResult,
    "a range without a budget is read whole",
  );
  return shouldCount ? sortedResult.response : { ...sortedResult.response, count: 0 };
}

/** A part of a range. `next` is the start of the rest; `undefined` if this is the last part. */
export interface RangeSlice {
  /**
   * The response for this slice of the range. Its `count` is the number of keys read for this slice. Its
   * `more` is true if the limit was reached and at least one more key exists.
   */
  readonly response: RangeResponse;
  readonly next: Uint8Array | undefined;
}

/**
 * Reads as much of a range as `budget` allows: at least one row, or nothing if the budget is already used up.
 * All slices that are read at one revision add up to the whole range, and their counts add up to the range's
 * count.
 *
 * Only a range in key order can be read in slices.
 *
 * @param currentRevision The newest revision in the view, which is also the revision of the response.
 * @returns `undefined` if the range is not in key order and exceeds the budget. Use a {@link SortedRange}
 *   then.
 */
export function rangeSlice(
  view: ReadView,
  request: RangeRequest,
  currentRevision: Revision,
  budget: RangeBudget,
): RangeSlice | Extract<SortedRangeResult, { error: unknown }> | undefined {
  if (isSpent(budget)) {
    return { response: { revision: currentRevision, kvs: [], more: false, count: 0 }, next: request.key };
  }
  if (limitsBeforeSorting(request) || isOrderIrrelevant(request)) {
    const slice = readRangeInKeyOrder(view, request, currentRevision, { counting: true, budget });
    const isIncompleteAndNeedsSorting =
      slice.next !== undefined && !request.countOnly && sortComparator(request) !== undefined;
    return isIncompleteAndNeedsSorting ? undefined : slice;
  }
  const sortedResult = readSortedRange(view, request, currentRevision, budget);
  return sortedResult === undefined || "error" in sortedResult
    ? sortedResult
    : { ...sortedResult, next: undefined };
}

/** True if the request is for one key or only for a count, so that the order doesn't matter. */
function isOrderIrrelevant(request: RangeRequest): boolean {
  return request.countOnly || isSingleKey(request) || isEmptyRange(request);
}

function readSortedRange(
  view: ReadView,
  request: RangeRequest,
  currentRevision: Revision,
  budget: RangeBudget,
  bytesMax?: number,
): SortedRangeResult | undefined {
  const lastKeysResponse = lastKeys(view, request, currentRevision, budget);
  if (lastKeysResponse !== undefined) return { response: lastKeysResponse };
  const revisions = { revision: currentRevision, compactRevision: -1 as Revision };
  const source = { view, revisions: () => revisions, ...(bytesMax === undefined ? {} : { bytesMax }) };
  using sortedRange = new SortedRange(request, source);
  return sortedRange.step(budget);
}

interface ReadOptions {
  /** If true, the response's `count` includes the keys beyond the limit. If false, `count` is 0. */
  readonly counting: boolean;
  /** The read budget. `undefined` means no limit. */
  readonly budget: RangeBudget | undefined;
}

/**
 * Reads a range in key order, as far as the budget allows. If the result has no `next`, it is complete and
 * sorted.
 */
function readRangeInKeyOrder(
  view: ReadView,
  request: RangeRequest,
  currentRevision: Revision,
  options: ReadOptions,
): RangeSlice {
  const revision = request.revision > 0 ? request.revision : currentRevision;
  const { limit } = request;
  const versions = openStoredVersions(
    view,
    request,
    revision,
    currentRevision,
    limit > 0 ? limit + 1 : Infinity,
    options.budget,
  );
  try {
    if (request.countOnly) {
      const { count, next } = countRemaining(versions, options.budget);
      return { response: { revision: currentRevision, kvs: [], more: false, count }, next };
    }
    const { matches, read: versionsRead, page, next } = collectVersions(versions, request, options.budget);
    const more = limit > 0 && matches.length > limit;
    const isPaginatedList = options.counting && limit > 0 && (more || next !== undefined);
    if (isPaginatedList && page !== undefined && (revision < currentRevision || limit >= PAGE_KEYS_MIN))
      view.recordPage?.({
        revision,
        isCurrent: revision === currentRevision,
        from: request.key,
        to: upperBound(request),
        ...page,
      });
    const remainder =
      more && options.counting ? countRemaining(versions, options.budget) : { count: 0, next };
    const kvs = toResponseKeyValues(view, request, sortAndLimit(view, request, matches));
    const response = {
      revision: currentRevision,
      kvs,
      more,
      count: options.counting ? versionsRead + remainder.count : 0,
    };
    return { response, next: isSingleKey(request) ? undefined : remainder.next };
  } finally {
    versions.close();
  }
}

interface CollectedVersions {
  /**
   * The versions that pass the request's filters. One extra version beyond the limit indicates that the range
   * has more.
   */
  readonly matches: StoredVersion[];
  /** The number of all versions that were read. */
  readonly read: number;
  /**
   * Where the next page or slice of the range begins (`next`), and how many keys were read before that key
   * (`count`).
   */
  readonly page: { readonly count: number; readonly next: Uint8Array } | undefined;
  /** The key at which the rest of the range begins, if the read budget was used up. */
  readonly next: Uint8Array | undefined;
}

/**
 * Reads versions until the request's limit or the read budget is reached, and collects those that pass the
 * filters. Reads at least one row, and no large values.
 */
function collectVersions(
  versions: Versions,
  request: RangeRequest,
  budget: RangeBudget | undefined,
): CollectedVersions {
  const matches: StoredVersion[] = [];
  const hasFilters = isFiltered(request);
  // Drop values early. Otherwise a keys-only request would keep all of them in memory until its response is
  // sent.
  const dropsValues = needsNoValues(request);
  const limit = request.limit > 0 ? request.limit : Infinity;
  let page: CollectedVersions["page"];
  for (let readCount = 0; ;) {
    if (matches.length > limit) return { matches, read: readCount, page, next: undefined };
    const isBudgetSpent = budget !== undefined && readCount > 0 && isSpent(budget);
    const version = isBudgetSpent ? undefined : versions.next();
    if (version === undefined) {
      const next = isBudgetSpent || versions.isTruncated === true ? versions.nextKey : undefined;
      return { matches, read: readCount, page: page ?? (next && { count: readCount, next }), next };
    }
    readCount += 1;
    if (budget !== undefined) budget.rows -= 1;
    if (hasFilters && !matchesFilters(request, version)) continue;
    const retainedVersion = dropsValues ? withoutValue(version) : version;
    matches.push(hasFilters ? detachedCopy(retainedVersion) : retainedVersion);
    if (matches.length === limit && !isSingleKey(request))
      page = { count: readCount, next: versions.nextKey };
    if (budget !== undefined) budget.bytes -= versionBytes(retainedVersion);
  }
}

/** Sorts the versions if the request asks for that, and then applies its limit. */
function sortAndLimit(
  view: ReadView,
  request: RangeRequest,
  matches: StoredVersion[],
): readonly StoredVersion[] {
  const versions = request.sortTarget === "value" ? withValues(view, matches) : matches;
  const comparator = sortComparator(request);
  if (comparator !== undefined) versions.sort(comparator);
  if (request.limit > 0 && versions.length > request.limit) versions.length = request.limit;
  return versions;
}

function countRemaining(versions: Versions, budget: RangeBudget | undefined): KeyCount {
  if (budget === undefined) return versions.countRemaining();
  const keyCount = versions.countRemaining(Math.max(1, budget.rows));
  budget.rows -= keyCount.read;
  return keyCount;
}
