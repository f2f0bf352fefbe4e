import { invariant } from "@quorate/base";
import { isEmptyRange, isSingleKey, upperEndOf } from "../model/key-range";
import { lastKeys } from "./last-keys";
import { openStoredVersions } from "./open-versions";
import { isSpent, type RangeBudget } from "./range-budget";
import { answerOf, bytesOf, needsNoValues, isFiltered, passes } from "./range-rows";
import { SortedRange, type SortedRangeResult } from "./sorted-range";
import { isLimitedFirst, sortingOf } from "./sorting";
import type { RangeRequest, RangeResponse, Revision, StoredVersion } from "../model/types";
import { inOwnMemory, withoutValue, withValues } from "../rows/stored-version";
import type { Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

/** A range with a lower limit is hardly ever the first page of a list, and there are many such ranges. */
const PAGE_KEYS_MIN = 100;

/**
 * Answers a range. The caller must have checked its revision.
 *
 * @param current The newest revision in the view, which is also the revision of the response.
 * @param counting False: `count` is 0 and keys after the limit aren't read, unless the request is for a count only. Pages use this,
 * because each page would count the rest again.
 * @returns Keys and values that the caller may keep.
 */
export function range(
  view: ReadView,
  request: RangeRequest,
  current: Revision,
  counting = true,
): RangeResponse {
  if (isLimitedFirst(request) || isLookup(request)) {
    return rangeWithin(view, request, current, { counting, budget: undefined }).response;
  }
  const budget: RangeBudget = { bytes: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
  const sorted = sortedWithin(view, request, current, budget, Number.POSITIVE_INFINITY);
  invariant(sorted !== undefined && "response" in sorted, "a range without a budget is read whole");
  return counting ? sorted.response : { ...sorted.response, count: 0 };
}

/** A part of a range. `next` is the start of the rest; `undefined` if this is the last part. */
export interface RangeSlice {
  /** `count`: the keys read for this part. `more`: the limit was reached and at least one more key exists. */
  readonly response: RangeResponse;
  readonly next: Uint8Array | undefined;
}

/**
 * Reads as much of a range as `budget` allows: at least one row, or nothing if the budget is already used up. The parts at one
 * revision add up to the whole range, and their counts to its count.
 *
 * Only a range in key order can be read in parts.
 *
 * @param current As for {@link range}.
 * @returns `undefined` if the range is not in key order and exceeds the budget. Use a {@link SortedRange} then.
 */
export function rangeSlice(
  view: ReadView,
  request: RangeRequest,
  current: Revision,
  budget: RangeBudget,
): RangeSlice | Extract<SortedRangeResult, { error: unknown }> | undefined {
  if (isSpent(budget)) {
    return { response: { revision: current, kvs: [], more: false, count: 0 }, next: request.key };
  }
  if (isLimitedFirst(request) || isLookup(request)) {
    const slice = rangeWithin(view, request, current, { counting: true, budget });
    const isPart = slice.next !== undefined && !request.countOnly && sortingOf(request) !== undefined;
    return isPart ? undefined : slice;
  }
  const sorted = sortedWithin(view, request, current, budget);
  return sorted === undefined || "error" in sorted ? sorted : { ...sorted, next: undefined };
}

/** True if the request is for one key or only for a count, so that the order doesn't matter. */
function isLookup(request: RangeRequest): boolean {
  return request.countOnly || isSingleKey(request) || isEmptyRange(request);
}

function sortedWithin(
  view: ReadView,
  request: RangeRequest,
  current: Revision,
  budget: RangeBudget,
  bytesMax?: number,
): SortedRangeResult | undefined {
  const last = lastKeys(view, request, current, budget);
  if (last !== undefined) return { response: last };
  const revisions = { revision: current, compactRevision: -1 as Revision };
  const source = { view, revisions: () => revisions, ...(bytesMax === undefined ? {} : { bytesMax }) };
  using sorted = new SortedRange(request, source);
  return sorted.step(budget);
}

interface Reading {
  readonly counting: boolean;
  /** `undefined`: no limit. */
  readonly budget: RangeBudget | undefined;
}

/** Without `next` the result is complete and sorted. */
function rangeWithin(view: ReadView, request: RangeRequest, current: Revision, reading: Reading): RangeSlice {
  const at = request.revision > 0 ? request.revision : current;
  const { limit } = request;
  const versions = openStoredVersions(
    view,
    request,
    at,
    current,
    limit > 0 ? limit + 1 : Infinity,
    reading.budget,
  );
  try {
    if (request.countOnly) {
      const { count, next } = countRest(versions, reading.budget);
      return { response: { revision: current, kvs: [], more: false, count }, next };
    }
    const { found, read, page, next } = collect(versions, request, reading.budget);
    const more = limit > 0 && found.length > limit;
    const isList = reading.counting && limit > 0 && (more || next !== undefined);
    if (isList && page !== undefined && (at < current || limit >= PAGE_KEYS_MIN))
      view.listed?.({ at, isCurrent: at === current, from: request.key, to: upperEndOf(request), ...page });
    const rest = more && reading.counting ? countRest(versions, reading.budget) : { count: 0, next };
    const kvs = answerOf(view, request, inOrder(view, request, found));
    const response = { revision: current, kvs, more, count: reading.counting ? read + rest.count : 0 };
    return { response, next: isSingleKey(request) ? undefined : rest.next };
  } finally {
    versions.close();
  }
}

interface Collected {
  /** They pass the filters. One beyond the limit tells that there are more. */
  readonly found: StoredVersion[];
  /** The number of all versions that were read. */
  readonly read: number;
  /** Where the next page or part begins, and the number of keys before that. */
  readonly page: { readonly count: number; readonly next: Uint8Array } | undefined;
  /** Where the rest begins, if the budget was used up. */
  readonly next: Uint8Array | undefined;
}

/** Reads at least one row, and no large value. */
function collect(versions: Versions, request: RangeRequest, budget: RangeBudget | undefined): Collected {
  const found: StoredVersion[] = [];
  const filtered = isFiltered(request);
  // Drops values early. Otherwise a keys-only answer would hold all of them in memory until it is sent.
  const bare = needsNoValues(request);
  const limit = request.limit > 0 ? request.limit : Infinity;
  let page: Collected["page"];
  for (let read = 0; ;) {
    if (found.length > limit) return { found, read, page, next: undefined };
    const isOver = budget !== undefined && read > 0 && isSpent(budget);
    const version = isOver ? undefined : versions.next();
    if (version === undefined) {
      const next = isOver || versions.isCut === true ? versions.nextKey : undefined;
      return { found, read, page: page ?? (next && { count: read, next }), next };
    }
    read += 1;
    if (budget !== undefined) budget.rows -= 1;
    if (filtered && !passes(request, version)) continue;
    const kept = bare ? withoutValue(version) : version;
    if (found.push(filtered ? inOwnMemory(kept) : kept) === limit && !isSingleKey(request))
      page = { count: read, next: versions.nextKey };
    if (budget !== undefined) budget.bytes -= bytesOf(kept);
  }
}

/** Sorts the versions if the request asks for that, and then applies its limit. */
function inOrder(view: ReadView, request: RangeRequest, found: StoredVersion[]): readonly StoredVersion[] {
  const versions = request.sortTarget === "value" ? withValues(view, found) : found;
  const sort = sortingOf(request);
  if (sort !== undefined) versions.sort(sort);
  if (request.limit > 0 && versions.length > request.limit) versions.length = request.limit;
  return versions;
}

function countRest(versions: Versions, budget: RangeBudget | undefined): KeyCount {
  if (budget === undefined) return versions.countRest();
  const counted = versions.countRest(Math.max(1, budget.rows));
  budget.rows -= counted.read;
  return counted;
}
