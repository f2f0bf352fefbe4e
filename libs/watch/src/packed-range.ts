import { binaryString, binaryStringToBytes } from "@quorate/base";
import { NO_END, type KeyRange } from "@quorate/mvcc";

/**
 * A watcher's key range, stored as binary strings to save memory. A short key takes 32 bytes as a string and
 * about 200 as a `Uint8Array`, and the watcher index needs the string anyway. The getters `key` and
 * `rangeEnd` allocate a new byte array on each call.
 */
export class PackedRange implements KeyRange {
  constructor(
    /** The first key of the range. */
    readonly from: string,
    /** The range end, with the same meaning as etcd's `range_end`. */
    readonly end: string | undefined,
  ) {}

  static of(range: KeyRange): PackedRange {
    if (range instanceof PackedRange) return range;
    return new PackedRange(binaryString(range.key), range.rangeEnd && binaryString(range.rangeEnd));
  }

  get key(): Uint8Array {
    return binaryStringToBytes(this.from);
  }

  get rangeEnd(): Uint8Array | undefined {
    return this.end === undefined ? undefined : binaryStringToBytes(this.end);
  }

  /**
   * The exclusive upper bound of the range. Unlike `end`, it is also defined for a single key and for an
   * unbounded range. Use it only for comparisons.
   */
  get to(): string {
    const { from, end } = this;
    if (end === undefined) return `${from}\0`;
    return end === "" || end === "\0" ? NO_END : end;
  }

  /** The total length of the start key and the end key. */
  get keyBytes(): number {
    return this.from.length + (this.end?.length ?? 0);
  }

  /** A string that identifies the range: equal ranges have equal strings. */
  get text(): string {
    return `${this.from.length} ${this.from}${this.end === undefined ? "" : ` ${this.end}`}`;
  }

  /** Returns the range as bytes, for code that reads the keys several times. */
  unpacked(): KeyRange {
    return { key: this.key, rangeEnd: this.rangeEnd };
  }
}

/** Merges overlapping ranges. Returns sorted, disjoint ranges that cover the same keys. */
export function withoutOverlaps(ranges: Iterable<PackedRange>): readonly PackedRange[] {
  const disjointRanges: PackedRange[] = [];
  for (const range of [...ranges].sort((a, b) => Number(a.from > b.from) - Number(a.from < b.from))) {
    const lastRange = disjointRanges.at(-1);
    if (lastRange === undefined || range.from >= lastRange.to) disjointRanges.push(range);
    else if (range.to > lastRange.to)
      disjointRanges[disjointRanges.length - 1] = new PackedRange(lastRange.from, range.end);
  }
  return disjointRanges;
}
