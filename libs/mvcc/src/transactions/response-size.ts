import { isSingleKey } from "../model/key-range";
import { openStoredVersions } from "../ranges/open-versions";
import { isFiltered, KEY_VALUE_OVERHEAD_BYTES, matchesFilters, sizeInResponse } from "../ranges/range-rows";
import { executedOperations, type TxnPath } from "./txn";
import type { KeyRange, RangeRequest, Revision, TxnRequest } from "../model/types";
import type { ReadView } from "../model/view";

/** The store and the limits against which the size of a command's response is checked. */
export interface ResponseSizeLimits {
  readonly view: ReadView;
  /** The newest revision in `view`. */
  readonly revision: Revision;
  /**
   * An upper bound for the bytes of all keys and values in the view. If the bound is small enough, the size
   * check needs to read no rows. Members may pass different bounds, because the result of the check doesn't
   * depend on the bound.
   */
  readonly storedBytes: number;
  /** Maximum size of a key with its value. */
  readonly keyValueBytesMax: number;
  readonly responseBytesMax: number;
}

/**
 * True if a response with all key-values in the range `keys` would be too large, as for a deletion with
 * `prev_kv`.
 */
export function isDeletionTooLarge(limits: ResponseSizeLimits, keys: KeyRange): boolean {
  return isTooLarge(limits, [{ keys }], 0);
}

/** True if the response to a transaction would be too large when it takes the branches in `path`. */
export function isTxnTooLarge(limits: ResponseSizeLimits, txn: TxnRequest, path: TxnPath): boolean {
  const returnedRanges: ReturnedRange[] = [];
  let putBytes = 0;
  for (const op of executedOperations(txn, path)) {
    if (op.kind === "put") {
      const { key, value, prevKv } = op.request;
      putBytes += key.length + value.length + KEY_VALUE_OVERHEAD_BYTES;
      if (prevKv) returnedRanges.push({ keys: { key, rangeEnd: undefined } });
    } else if (op.kind === "delete-range" && op.request.prevKv) returnedRanges.push({ keys: op.request });
    else if (op.kind === "range" && !op.request.countOnly)
      returnedRanges.push({ keys: op.request, range: op.request });
  }
  // Assume the worst case: each operation that returns key-values also returns everything that the
  // transaction puts.
  return isTooLarge(limits, returnedRanges, putBytes * returnedRanges.length);
}

/** The key-values that one operation returns. */
interface ReturnedRange {
  readonly keys: KeyRange;
  /** The request with its limit, sort order and filters, if the operation is a range request. */
  readonly range?: RangeRequest;
}

function isTooLarge(
  limits: ResponseSizeLimits,
  returnedRanges: readonly ReturnedRange[],
  putBytes: number,
): boolean {
  const { storedBytes, keyValueBytesMax, responseBytesMax } = limits;
  // A stored row has 32 bytes of overhead besides key and value, and a key-value in a response has at most 64.
  // So a response is never larger than twice the store.
  const wholeStoreBytes = 2 * storedBytes;
  let upperBoundBytes = putBytes;
  for (const { keys } of returnedRanges)
    upperBoundBytes += isSingleKey(keys) ? Math.min(wholeStoreBytes, keyValueBytesMax) : wholeStoreBytes;
  if (upperBoundBytes <= responseBytesMax) return false;
  let bytesLeft = responseBytesMax - putBytes;
  for (const returnedRange of returnedRanges) {
    bytesLeft -= measureReturnedBytes(limits, returnedRange, bytesLeft);
    if (bytesLeft < 0) return true;
  }
  return false;
}

/** Adds up the size of the key-values, and stops once it exceeds `bytesMax`. */
function measureReturnedBytes(
  { view, revision }: ResponseSizeLimits,
  { keys, range }: ReturnedRange,
  bytesMax: number,
): number {
  const limit = range !== undefined && range.limit > 0 ? range.limit : Number.MAX_SAFE_INTEGER;
  const readRevision = range !== undefined && range.revision > 0 ? range.revision : revision;
  const stopsAtLimit = range === undefined || (range.sortOrder === "none" && !isFiltered(range));
  const versions = openStoredVersions(view, keys, readRevision, revision, stopsAtLimit ? limit : undefined);
  try {
    let matchedBytes = 0;
    let largestKeyValueBytes = 0;
    let matchedCount = 0;
    // A sorted range may return any of the key-values, so assume that each returned key-value is as large as
    // the largest.
    const returnedBytes = (): number => Math.min(matchedBytes, limit * largestKeyValueBytes);
    while (returnedBytes() <= bytesMax && !(stopsAtLimit && matchedCount === limit)) {
      const version = versions.next();
      if (version === undefined) break;
      if (range !== undefined && !matchesFilters(range, version)) continue;
      const keyValueBytes = sizeInResponse(version, range?.keysOnly === true);
      matchedBytes += keyValueBytes;
      largestKeyValueBytes = Math.max(largestKeyValueBytes, keyValueBytes);
      matchedCount += 1;
    }
    return returnedBytes();
  } finally {
    versions.close();
  }
}
