import { binaryString } from "@quorate/base";
import type { KeyRange } from "@quorate/mvcc";
import { PackedRange } from "./packed-range";

/**
 * A set of keys, defined by a list of prefixes: a key belongs to the set if it starts with any of the
 * prefixes.
 */
export class KeyPrefixes {
  /** The prefixes in ascending order. No prefix starts with another prefix. */
  readonly #prefixes: string[] = [];

  constructor(prefixes: readonly Uint8Array[]) {
    for (const prefix of prefixes.map(binaryString).sort()) {
      const previousPrefix = this.#prefixes.at(-1);
      if (previousPrefix === undefined || !prefix.startsWith(previousPrefix)) this.#prefixes.push(prefix);
    }
  }

  /** True if the range contains a key with one of the prefixes. */
  overlaps(range: KeyRange): boolean {
    const { from, to } = PackedRange.of(range);
    let low = 0;
    let high = this.#prefixes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#prefixes[middle]! <= from) low = middle + 1;
      else high = middle;
    }
    if (low > 0 && from.startsWith(this.#prefixes[low - 1]!)) return true;
    const nextPrefix = this.#prefixes[low];
    return nextPrefix !== undefined && nextPrefix < to;
  }
}
