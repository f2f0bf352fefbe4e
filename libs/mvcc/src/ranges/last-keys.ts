import { upperBound } from "../model/key-range";
import { isSpent, type RangeBudget } from "./range-budget";
import { toResponseKeyValues, versionBytes, isFiltered } from "./range-rows";
import { decodeLatestVersion } from "../rows/stored-version";
import type { RangeRequest, RangeResponse, Revision, StoredVersion } from "../model/types";
import type { ReadView, Row, RangeTail } from "../model/view";

/**
 * The last keys of a range are read with a forward scan if there are at most this many, and with a reverse
 * scan otherwise.
 */
const FORWARD_SCAN_KEYS_MAX = 128;

/**
 * Serves a request for the last keys of a range without reading the whole range.
 *
 * @returns `undefined` if the request isn't for the last current keys of a range, or if it exceeds the
 *   budget.
 */
export function lastKeys(
  view: ReadView,
  request: RangeRequest,
  currentRevision: Revision,
  budget: RangeBudget,
): RangeResponse | undefined {
  const lastVersionsResult = lastVersions(view, request, currentRevision, budget);
  if (lastVersionsResult === undefined) return undefined;
  const { versions, count } = lastVersionsResult;
  const kvs = toResponseKeyValues(view, request, versions);
  return { revision: currentRevision, kvs, more: count > request.limit, count };
}

/** Like {@link lastKeys}, but doesn't read large values. */
export function lastVersions(
  view: ReadView,
  request: RangeRequest,
  currentRevision: Revision,
  budget: RangeBudget,
): { readonly versions: readonly StoredVersion[]; readonly count: number } | undefined {
  const { key, limit, sortOrder, sortTarget } = request;
  const isPastRevision = request.revision > 0 && request.revision < currentRevision;
  if (sortOrder !== "descend" || sortTarget !== "key" || isPastRevision || isFiltered(request))
    return undefined;
  if (limit <= 0 || limit >= budget.rows) return undefined;
  const to = upperBound(request);
  const keyCount = view.countKeys?.(key, to, { readMax: budget.rows, lastKeys: limit });
  if (keyCount === undefined) return undefined;
  budget.rows -= keyCount.read;
  if (keyCount.next !== undefined) return undefined;
  const { count, tail = { from: key, to, count } } = keyCount;
  const versions: StoredVersion[] = [];
  for (const row of lastRows(view, tail, limit)) {
    if (isSpent(budget)) return undefined;
    const version = decodeLatestVersion(row.key, row.value);
    versions.push(version);
    budget.rows -= 1;
    budget.bytes -= versionBytes(version);
  }
  return { versions, count };
}

/** Yields the last `limit` rows of a range, in descending key order. */
function* lastRows(view: ReadView, { from, to, count }: RangeTail, limit: number): Generator<Row> {
  if (count === 0) return;
  // A few keys may lie among many tombstones. RocksDB skips those many times faster in a forward scan, and
  // forward scans are cached.
  if (count <= FORWARD_SCAN_KEYS_MAX) {
    using rows = view.scan("latest", from, to);
    return yield* Array.from({ length: count }, () => rows.next())
      .filter((row) => row !== undefined)
      .slice(-limit)
      .reverse();
  }
  using rows = view.scan("latest", from, to, { reverse: true, expect: Math.min(limit, count) });
  for (let rowsLeft = Math.min(limit, count); rowsLeft > 0; rowsLeft -= 1) {
    const row = rows.next();
    if (row !== undefined) yield row;
  }
}
