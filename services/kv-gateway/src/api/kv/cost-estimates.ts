import type { KeyRequest } from "../../call/routed-call";
import { isSingleKey, type RequestOp } from "@quorate/mvcc";

/**
 * Counts the puts with `ignore_value` in a request. Each of them rewrites the key's existing value. For a
 * transaction, the branch with more such puts is counted.
 */
export function countIgnoreValuePuts(request: KeyRequest): number {
  if (!("compare" in request)) return "ignoreValue" in request && request.ignoreValue ? 1 : 0;
  return Math.max(
    sumOverOperations(request.success, countIgnoreValuePuts),
    sumOverOperations(request.failure, countIgnoreValuePuts),
  );
}

/** Counts the compares over ranges, each of which may read any number of keys. */
export function countRangeCompares(request: KeyRequest): number {
  if (!("compare" in request)) return 0;
  let rangeCompareCount = Math.max(
    sumOverOperations(request.success, countRangeCompares),
    sumOverOperations(request.failure, countRangeCompares),
  );
  for (const compare of request.compare) if (!isSingleKey(compare)) rangeCompareCount += 1;
  return rangeCompareCount;
}

function sumOverOperations(operations: readonly RequestOp[], count: (request: KeyRequest) => number): number {
  let sum = 0;
  for (const operation of operations) if (operation.kind !== "none") sum += count(operation.request);
  return sum;
}
