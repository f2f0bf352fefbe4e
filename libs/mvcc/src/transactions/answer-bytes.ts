import { isSingleKey } from "../model/key-range";
import { openStoredVersions } from "../ranges/open-versions";
import { isFiltered, KEY_VALUE_BYTES, passes, sizeOf } from "../ranges/range-rows";
import { operationsOf, type TxnPath } from "./txn";
import type { KeyRange, RangeRequest, Revision, TxnRequest } from "../model/types";
import type { ReadView } from "../model/view";

export interface AnswerLimits {
  readonly view: ReadView;
  /** The newest revision in `view`. */
  readonly revision: Revision;
  /**
   * An upper bound for the bytes of all keys and values in the view. If it is small, no rows need to be read. Members may pass
   * different bounds, because the result doesn't depend on it.
   */
  readonly storedBytes: number;
  /** Maximum size of a key with its value. */
  readonly keyValueBytesMax: number;
  readonly answerBytesMax: number;
}

/** True if a response with all key-values in `keys` would be too large. */
export function isDeletionTooLarge(measure: AnswerLimits, keys: KeyRange): boolean {
  return isTooLarge(measure, [{ keys }], 0);
}

/** True if the response to a transaction along `path` would be too large. */
export function isTxnTooLarge(measure: AnswerLimits, txn: TxnRequest, path: TxnPath): boolean {
  const returned: Returned[] = [];
  let putBytes = 0;
  for (const op of operationsOf(txn, path)) {
    if (op.kind === "put") {
      const { key, value, prevKv } = op.request;
      putBytes += key.length + value.length + KEY_VALUE_BYTES;
      if (prevKv) returned.push({ keys: { key, rangeEnd: undefined } });
    } else if (op.kind === "delete-range" && op.request.prevKv) returned.push({ keys: op.request });
    else if (op.kind === "range" && !op.request.countOnly)
      returned.push({ keys: op.request, range: op.request });
  }
  // Any operation may return all that the transaction puts.
  return isTooLarge(measure, returned, putBytes * returned.length);
}

/** The key-values that one operation returns. */
interface Returned {
  readonly keys: KeyRange;
  readonly range?: RangeRequest;
}

function isTooLarge(measure: AnswerLimits, returned: readonly Returned[], putBytes: number): boolean {
  const { storedBytes, keyValueBytesMax, answerBytesMax } = measure;
  // A row has 32 bytes besides key and value, so a response never needs more than twice the size of the store.
  const all = 2 * storedBytes;
  let atMost = putBytes;
  for (const { keys } of returned) atMost += isSingleKey(keys) ? Math.min(all, keyValueBytesMax) : all;
  if (atMost <= answerBytesMax) return false;
  let left = answerBytesMax - putBytes;
  for (const each of returned) {
    left -= bytesOf(measure, each, left);
    if (left < 0) return true;
  }
  return false;
}

/** Adds up the size of the key-values, and stops once it exceeds `enough`. */
function bytesOf({ view, revision }: AnswerLimits, { keys, range }: Returned, enough: number): number {
  const limit = range !== undefined && range.limit > 0 ? range.limit : Number.MAX_SAFE_INTEGER;
  const at = range !== undefined && range.revision > 0 ? range.revision : revision;
  const isCut = range === undefined || (range.sortOrder === "none" && !isFiltered(range));
  const versions = openStoredVersions(view, keys, at, revision, isCut ? limit : undefined);
  try {
    let bytes = 0;
    let largest = 0;
    let count = 0;
    // A sorted range may return any of them, so each counts like the largest.
    const returned = (): number => Math.min(bytes, limit * largest);
    while (returned() <= enough && !(isCut && count === limit)) {
      const found = versions.next();
      if (found === undefined) break;
      if (range !== undefined && !passes(range, found)) continue;
      const size = sizeOf(found, range?.keysOnly === true);
      bytes += size;
      largest = Math.max(largest, size);
      count += 1;
    }
    return returned();
  } finally {
    versions.close();
  }
}
