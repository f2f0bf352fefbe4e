import { binaryString, binaryStringToBytes } from "@quorate/base";
import { NO_END, type KeyRange } from "@quorate/mvcc";

/**
 * A range that a watcher keeps, as binary strings. A short key takes 32 bytes as a string and about 200 as a
 * `Uint8Array`, and the index of the watchers needs the string anyway. `key` and `rangeEnd` make new bytes
 * each time.
 */
export class PackedRange implements KeyRange {
  constructor(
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

  /** The excluded end, also of a single key and of a range without an end. It is only for comparisons. */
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

/** Returns ranges with the same keys that don't overlap, in order. */
export function withoutOverlaps(ranges: Iterable<PackedRange>): readonly PackedRange[] {
  const disjoint: PackedRange[] = [];
  for (const range of [...ranges].sort((a, b) => Number(a.from > b.from) - Number(a.from < b.from))) {
    const last = disjoint.at(-1);
    if (last === undefined || range.from >= last.to) disjoint.push(range);
    else if (range.to > last.to) disjoint[disjoint.length - 1] = new PackedRange(last.from, range.end);
  }
  return disjoint;
}
