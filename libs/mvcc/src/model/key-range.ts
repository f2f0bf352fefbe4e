import { compareBytes } from "@quorate/base";
import type { KeyRange } from "./types";

/** True if the range names exactly one key. */
export function isSingleKey(range: KeyRange): boolean {
  return range.rangeEnd === undefined;
}

/** The excluded upper end of a range of several keys; `undefined` if there is none. */
export function upperBound(range: KeyRange): Uint8Array | undefined {
  const end = range.rangeEnd;
  if (end === undefined || end.length === 0 || (end.length === 1 && end[0] === 0)) return undefined;
  return end;
}

/** True if no key can be in the range: its end is not after its start. */
export function isEmptyRange(range: KeyRange): boolean {
  const end = upperBound(range);
  return end !== undefined && compareBytes(end, range.key) <= 0;
}

/** True if `key` is below the exclusive bound `end`. `undefined` means no upper bound. */
export function isBefore(key: Uint8Array, end: Uint8Array | undefined): boolean {
  return end === undefined || compareBytes(key, end) < 0;
}

export function rangeContains(range: KeyRange, key: Uint8Array): boolean {
  const comparison = compareBytes(key, range.key);
  if (isSingleKey(range)) return comparison === 0;
  if (comparison < 0) return false;
  const end = upperBound(range);
  return end === undefined || compareBytes(key, end) < 0;
}
