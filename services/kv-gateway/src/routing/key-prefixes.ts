import type { KeyRange, RequestOp } from "@quorate/mvcc";
import type { KeyRequest } from "../call/routed-call";

const SLASH = 0x2f;
/** Slashes behind this many bytes don't count, so that names of prefixes stay short. */
export const PREFIX_BYTES_MAX = 128;

/** Returns the length of the first `parts` parts of a key: with 2, that of `/registry/pods/` for `/registry/pods/default/web`. */
export function prefixLength(key: Uint8Array, parts: number): number {
  const end = Math.min(key.length, PREFIX_BYTES_MAX);
  let length = 0;
  for (let at = 1, found = 0; at < end && found < parts; at += 1) {
    if (key[at] !== SLASH) continue;
    found += 1;
    length = at + 1;
  }
  return length;
}

/** Names a prefix by a hash, which costs less than a string. Two prefixes with one hash merely share their turns. */
export function prefixOf(key: Uint8Array, parts: number): number {
  let hash = 0;
  for (let at = prefixLength(key, parts) - 1; at >= 0; at -= 1)
    hash = (Math.imul(hash, 16_777_619) ^ key[at]!) >> 1;
  return hash;
}

/** True if all keys that a request can touch have the same first two parts as `key`. */
export function staysInPrefix(request: KeyRequest, key: Uint8Array): boolean {
  const length = prefixLength(key, 2);
  const isWhole = length > prefixLength(key, 1);
  const begins = (other: Uint8Array, bytes: number): boolean =>
    key.subarray(0, bytes).every((byte, at) => other[at] === byte);
  return everyRange(request, ({ key: first, rangeEnd }) => {
    if (prefixLength(first, 2) !== length || !begins(first, length)) return false;
    if (rangeEnd === undefined || rangeEnd.length === 0) return true;
    // A range below a shorter prefix holds longer ones. The end of a whole prefix is the prefix with its slash raised by one.
    const isEndOfPrefix = rangeEnd.length === length && rangeEnd[length - 1] === SLASH + 1;
    return isWhole && begins(rangeEnd, isEndOfPrefix ? length - 1 : length);
  });
}

/** True if `test` holds for every key and range of a request. */
export function everyRange(
  request: KeyRequest,
  test: (range: Pick<KeyRange, "key"> & Partial<KeyRange>) => boolean,
): boolean {
  if (!("compare" in request)) return test(request);
  const holds = (operation: RequestOp): boolean =>
    operation.kind === "none" || everyRange(operation.request, test);
  return request.compare.every(test) && request.success.every(holds) && request.failure.every(holds);
}
