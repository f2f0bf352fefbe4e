import { maxOf } from "@quorate/base";

/**
 * The limits for the number and the length of the prefixes, which together take at most 64 KiB. One byte has
 * only 256 values, so a prefix never becomes empty.
 */
const PREFIXES_MAX = 256;
const PREFIX_BYTES_MAX = 256;

/**
 * Returns a few prefixes, as long as possible, that cover all the given keys. Keys and prefixes are binary
 * strings.
 */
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
      prefixes = truncateAll(prefixes, length);
    }
  }
  return [...prefixes];
}

function truncateAll(prefixes: ReadonlySet<string>, length: number): Set<string> {
  return new Set(Array.from(prefixes, (prefix) => prefix.slice(0, length)));
}
