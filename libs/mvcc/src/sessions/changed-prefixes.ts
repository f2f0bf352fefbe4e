import { maxOf } from "@quorate/base";

/**
 * The maximum number of prefixes that summarize the changed keys. With `PREFIX_BYTES_MAX`, all prefixes take
 * at most 64 KiB. If there are too many prefixes, they are shortened. There are only 256 different one-byte
 * prefixes, so none ever becomes empty.
 */
const PREFIXES_MAX = 256;
const PREFIX_BYTES_MAX = 256;

/**
 * Returns a few prefixes, as long as possible, that cover all the given keys. Keys and prefixes are binary
 * strings.
 */
export function changedPrefixes(changedKeys: readonly string[]): string[] {
  let prefixLength = PREFIX_BYTES_MAX;
  let prefixes = new Set<string>();
  let lastPrefix: string | undefined;
  for (const key of changedKeys) {
    // The keys of a large deletion are in order, so most keys have the same prefix as the previous key.
    if (lastPrefix !== undefined && key.startsWith(lastPrefix)) continue;
    lastPrefix = key.slice(0, prefixLength);
    prefixes.add(lastPrefix);
    while (prefixes.size > PREFIXES_MAX) {
      prefixLength = maxOf(Array.from(prefixes, (prefix) => prefix.length)) - 1;
      prefixes = truncateAll(prefixes, prefixLength);
    }
  }
  return [...prefixes];
}

function truncateAll(prefixes: ReadonlySet<string>, length: number): Set<string> {
  return new Set(Array.from(prefixes, (prefix) => prefix.slice(0, length)));
}
