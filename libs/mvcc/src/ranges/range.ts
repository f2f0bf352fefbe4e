import { invariant } from "@quorate/base";
import type { RangeTooLargeError } from "../model/errors";
import { isEmptyRange, isSingleKey } from "../model/key-range";
import { lastKeys } from "./last-keys";
import { openVersions } from "./open-versions";
import { isSpent, type RangeBudget } from "./range-budget";
import { bytesOf, needsNoValues, isFiltered, passes, withoutValue } from "./range-rows";
import { bareIfAsked, SortedRange, type SortedRangeResult } from "./sorted-range";
import { isLimitedFirst, sortingOf } from "./sorting";
import type { KeyValue, RangeRequest, RangeResponse, Revision } from "../model/types";
import type { Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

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
): RangeSlice | { readonly error: RangeTooLargeError } | undefined {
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
  const source = { view, current, isReadAtOnce: true, ...(bytesMax === undefined ? {} : { bytesMax }) };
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
  const sort = sortingOf(request);
  const wanted = request.limit > 0 ? request.limit + 1 : Number.POSITIVE_INFINITY;
  const wantsValues = !request.countOnly && !needsNoValues(request);
  const versions = openVersions(view, request, at, current, wanted, wantsValues);
  try {
    if (request.countOnly) {
      const { count, next } = countRest(versions, reading.budget);
      return { response: { revision: current, kvs: [], more: false, count }, next };
    }
    const { kvs, count, next } = collect(versions, request, wanted, reading);
    if (sort !== undefined) kvs.sort(sort);
    const more = request.limit > 0 && kvs.length > request.limit;
    if (more) kvs.length = request.limit;
    const response = { revision: current, kvs: bareIfAsked(request, kvs), more, count };
    return { response, next: isSingleKey(request) ? undefined : next };
  } finally {
    versions.close();
  }
}

interface Collected {
  readonly kvs: KeyValue[];
  /** Of all keys, including those that the filters exclude; 0 without counting. */
  readonly count: number;
  /** Where the rest begins, if the budget was used up. */
  readonly next: Uint8Array | undefined;
}

/** Reads up to `wanted` versions that pass the filters, and at least one row. */
function collect(
  versions: Versions<KeyValue>,
  request: RangeRequest,
  wanted: number,
  { counting, budget }: Reading,
): Collected {
  const kvs: KeyValue[] = [];
  const filtered = isFiltered(request);
  // Drops values early. Otherwise a keys-only answer would hold all of them in memory until it is sent.
  const bare = needsNoValues(request);
  let count = 0;
  for (;;) {
    if (kvs.length === wanted) {
      if (!counting) return { kvs, count: 0, next: undefined };
      const rest = countRest(versions, budget);
      return { kvs, count: count + rest.count, next: rest.next };
    }
    if (budget !== undefined && count > 0 && isSpent(budget)) return { kvs, count, next: versions.nextKey };
    const found = versions.next();
    if (found === undefined) return { kvs, count, next: undefined };
    if (counting) count += 1;
    const kv = bare ? withoutValue(found) : found;
    const wantsIt = !filtered || passes(request, kv);
    if (wantsIt) kvs.push(kv);
    if (budget === undefined) continue;
    budget.rows -= 1;
    if (wantsIt) budget.bytes -= bytesOf(kv);
  }
}

function countRest(versions: Versions<KeyValue>, budget: RangeBudget | undefined): KeyCount {
  if (budget === undefined) return versions.countRest();
  const counted = versions.countRest(Math.max(1, budget.rows));
  budget.rows -= counted.read;
  return counted;
}
