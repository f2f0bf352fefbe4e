import { binaryString, bytesOfBinaryString, maxOf } from "@quorate/base";

/** Together they take at most 64 KiB. One byte has only 256 values, so a prefix never becomes empty. */
const PREFIXES_MAX = 256;
const PREFIX_BYTES_MAX = 256;

/** Returns a few prefixes, as long as possible, so that each of the keys starts with one of them. */
export function changedPrefixes(changed: Iterable<{ readonly key: Uint8Array }>): Uint8Array[] {
  let length = PREFIX_BYTES_MAX;
  let prefixes = new Set<string>();
  for (const { key } of changed) {
    prefixes.add(binaryString(key.subarray(0, length)));
    while (prefixes.size > PREFIXES_MAX) {
      length = maxOf(Array.from(prefixes, (prefix) => prefix.length)) - 1;
      prefixes = cut(prefixes, length);
    }
  }
  return Array.from(prefixes, bytesOfBinaryString);
}

function cut(prefixes: ReadonlySet<string>, length: number): Set<string> {
  return new Set(Array.from(prefixes, (prefix) => prefix.slice(0, length)));
}
