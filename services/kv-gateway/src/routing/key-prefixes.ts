import type { KeyRange, RequestOp } from "@quorate/mvcc";
import type { KeyRequest } from "../call/routed-call";

const SLASH = 0x2f;
/** Slashes after this many bytes don't count, so that names of prefixes stay short. */
export const PREFIX_BYTES_MAX = 128;

/**
 * Returns the length of the first `parts` parts of a key: with 2, that of `/registry/pods/` for
 * `/registry/pods/default/web`.
 */
export function prefixLength(key: Uint8Array, parts: number): number {
  const end = Math.min(key.length, PREFIX_BYTES_MAX);
  let length = 0;
  for (let index = 1, slashes = 0; index < end && slashes < parts; index += 1) {
    if (key[index] !== SLASH) continue;
    slashes += 1;
    length = index + 1;
  }
  return length;
}

/**
 * Identifies a prefix by a hash, which costs less than a string. Two prefixes with the same hash merely share
 * a flow of the fair queue.
 */
export function prefixHash(key: Uint8Array, parts: number): number {
  let hash = 0;
  for (let index = prefixLength(key, parts) - 1; index >= 0; index -= 1)
    hash = (Math.imul(hash, 16_777_619) ^ key[index]!) >> 1;
  return hash;
}

/** True if all keys that a request can touch have the same first two parts as `key`. */
export function staysInPrefix(request: KeyRequest, key: Uint8Array): boolean {
  const length = prefixLength(key, 2);
  const hasTwoParts = length > prefixLength(key, 1);
  const sharesPrefix = (other: Uint8Array, bytes: number): boolean =>
    key.subarray(0, bytes).every((byte, index) => other[index] === byte);
  return everyRange(request, ({ key: first, rangeEnd }) => {
    if (prefixLength(first, 2) !== length || !sharesPrefix(first, length)) return false;
    if (rangeEnd === undefined || rangeEnd.length === 0) return true;
    // A range under a shorter prefix may contain longer ones. The range end of a complete prefix is the
    // prefix with its last slash incremented.
    const isEndOfPrefix = rangeEnd.length === length && rangeEnd[length - 1] === SLASH + 1;
    return hasTwoParts && sharesPrefix(rangeEnd, isEndOfPrefix ? length - 1 : length);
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
