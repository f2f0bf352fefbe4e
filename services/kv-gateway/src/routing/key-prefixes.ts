import type { KeyRange, RequestOp } from "@quorate/mvcc";
import type { KeyRequest } from "../call/routed-call";

const SLASH = 0x2f;
/** The maximum length of a key prefix. Slashes beyond it are ignored, so that prefix names stay short. */
export const PREFIX_BYTES_MAX = 128;

/**
 * Returns the length of the key prefix that consists of the first `depth` path segments. For example, with
 * depth 2 the prefix of `/registry/pods/default/web` is `/registry/pods/`.
 */
export function prefixLength(key: Uint8Array, depth: number): number {
  const scanEnd = Math.min(key.length, PREFIX_BYTES_MAX);
  let length = 0;
  for (let index = 1, slashes = 0; index < scanEnd && slashes < depth; index += 1) {
    if (key[index] !== SLASH) continue;
    slashes += 1;
    length = index + 1;
  }
  return length;
}

/**
 * Returns a hash of a key's prefix, which is cheaper to build than a string. A collision is harmless: the two
 * prefixes then share one flow of the fair queue.
 */
export function prefixHash(key: Uint8Array, depth: number): number {
  let hash = 0;
  for (let index = prefixLength(key, depth) - 1; index >= 0; index -= 1)
    hash = (Math.imul(hash, 16_777_619) ^ key[index]!) >> 1;
  return hash;
}

/** True if all keys that a request can touch have the same first two path segments as `key`. */
export function staysInPrefix(request: KeyRequest, key: Uint8Array): boolean {
  const length = prefixLength(key, 2);
  const hasTwoSegments = length > prefixLength(key, 1);
  const sharesPrefix = (otherKey: Uint8Array, prefixBytes: number): boolean =>
    key.subarray(0, prefixBytes).every((byte, index) => otherKey[index] === byte);
  return everyRange(request, ({ key: rangeStart, rangeEnd }) => {
    if (prefixLength(rangeStart, 2) !== length || !sharesPrefix(rangeStart, length)) return false;
    if (rangeEnd === undefined || rangeEnd.length === 0) return true;
    // A range stays within the prefix only if the prefix has two segments. With one segment, the range may
    // span several two-segment prefixes. A range over a whole prefix is accepted too. Its end is the prefix
    // with the last slash incremented by one.
    const isEndOfPrefix = rangeEnd.length === length && rangeEnd[length - 1] === SLASH + 1;
    return hasTwoSegments && sharesPrefix(rangeEnd, isEndOfPrefix ? length - 1 : length);
  });
}

/** True if `test` holds for every key and range of a request. */
export function everyRange(
  request: KeyRequest,
  test: (range: Pick<KeyRange, "key"> & Partial<KeyRange>) => boolean,
): boolean {
  if (!("compare" in request)) return test(request);
  const holdsForOperation = (operation: RequestOp): boolean =>
    operation.kind === "none" || everyRange(operation.request, test);
  return (
    request.compare.every(test) &&
    request.success.every(holdsForOperation) &&
    request.failure.every(holdsForOperation)
  );
}
