import { maxOf } from "@quorate/base";

/** Together they take at most 64 KiB. One byte has only 256 values, so a prefix never becomes empty. */
const PREFIXES_MAX = 256;
const PREFIX_BYTES_MAX = 256;

/** Returns a few prefixes, as long as possible, so that each of the keys, which are binary strings, starts with one of them. */
export function changedPrefixes(changed: readonly string[]): string[] {
  let length = PREFIX_BYTES_MAX;
  let prefixes = new Set<string>();
  let last: string | undefined;
  for (const key of changed) {
    // The keys of a large deletion are in order, so most have the prefix of the one before.
    if (last !== undefined && key.startsWith(last)) continue;
    last = key.slice(0, length);
    prefixes.add(last);
    while (prefixes.size > PREFIXES_MAX) {
      length = maxOf(Array.from(prefixes, (prefix) => prefix.length)) - 1;
      prefixes = cut(prefixes, length);
    }
  }
  return [...prefixes];
}

function cut(prefixes: ReadonlySet<string>, length: number): Set<string> {
  return new Set(Array.from(prefixes, (prefix) => prefix.slice(0, length)));
}
