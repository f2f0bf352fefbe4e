import { binaryString } from "@quorate/base";
import type { KeyRange } from "@quorate/mvcc";
import { PackedRange } from "./packed-range";

/** All keys that start with one of some prefixes. */
export class KeyPrefixes {
  /** Ascending, and none starts with another. */
  readonly #prefixes: string[] = [];

  constructor(prefixes: readonly Uint8Array[]) {
    for (const prefix of prefixes.map(binaryString).sort()) {
      const last = this.#prefixes.at(-1);
      if (last === undefined || !prefix.startsWith(last)) this.#prefixes.push(prefix);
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
    const next = this.#prefixes[low];
    return next !== undefined && next < to;
  }
}
