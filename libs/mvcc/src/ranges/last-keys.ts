import { upperEndOf } from "../model/key-range";
import { isSpent, type RangeBudget } from "./range-budget";
import { answerOf, bytesOf, isFiltered } from "./range-rows";
import { versionInLatest } from "../rows/stored-version";
import type { RangeRequest, RangeResponse, Revision, StoredVersion } from "../model/types";
import type { ReadView, Row, Tail } from "../model/view";

const FEW_KEYS = 128;

/**
 * Answers a request for the last keys of a range without reading the whole range.
 *
 * @returns `undefined` if the request is of another kind or exceeds the budget.
 */
export function lastKeys(
  view: ReadView,
  request: RangeRequest,
  current: Revision,
  budget: RangeBudget,
): RangeResponse | undefined {
  const last = lastVersions(view, request, current, budget);
  if (last === undefined) return undefined;
  const { versions, count } = last;
  const kvs = answerOf(view, request, versions);
  return { revision: current, kvs, more: count > request.limit, count };
}

/** Like {@link lastKeys}, without reading large values. */
export function lastVersions(
  view: ReadView,
  request: RangeRequest,
  current: Revision,
  budget: RangeBudget,
): { readonly versions: readonly StoredVersion[]; readonly count: number } | undefined {
  const { key, limit, sortOrder, sortTarget } = request;
  const isPast = request.revision > 0 && request.revision < current;
  if (sortOrder !== "descend" || sortTarget !== "key" || isPast || isFiltered(request)) return undefined;
  if (limit <= 0 || limit >= budget.rows) return undefined;
  const to = upperEndOf(request);
  const counted = view.countKeys?.(key, to, { readMax: budget.rows, lastKeys: limit });
  if (counted === undefined) return undefined;
  budget.rows -= counted.read;
  if (counted.next !== undefined) return undefined;
  const { count, tail = { from: key, to, count } } = counted;
  const versions: StoredVersion[] = [];
  for (const row of lastRows(view, tail, limit)) {
    if (isSpent(budget)) return undefined;
    const version = versionInLatest(row.key, row.value);
    versions.push(version);
    budget.rows -= 1;
    budget.bytes -= bytesOf(version);
  }
  return { versions, count };
}

/** Yields the last rows, descending. */
function* lastRows(view: ReadView, { from, to, count }: Tail, limit: number): Generator<Row> {
  if (count === 0) return;
  // A few keys may lie among many deleted ones. RocksDB passes those many times faster forwards, and forward scans are cached.
  if (count <= FEW_KEYS) {
    using rows = view.scan("latest", from, to);
    return yield* Array.from({ length: count }, () => rows.next())
      .filter((row) => row !== undefined)
      .slice(-limit)
      .reverse();
  }
  using rows = view.scan("latest", from, to, { reverse: true, expect: Math.min(limit, count) });
  for (let left = Math.min(limit, count); left > 0; left -= 1) {
    const row = rows.next();
    if (row !== undefined) yield row;
  }
}
