/**
 * Counts the keys of a range without reading all of them each time.
 *
 * The response to a range has the number of all its keys, even if a limit lets it return only a few. A client
 * that lists a million keys in pages of 500 gets such a count with each page. etcd counts in its index, which
 * holds every key in memory. Here the keys are on disk, and scanning the rest of the range for each page
 * would take time in the square of the range's size.
 *
 * So the key space is divided at some keys, the *boundaries*, into *segments* of about 512 keys. The number
 * of keys and bytes in each segment is remembered, and each write updates its segment. A count adds up whole
 * segments, and reads keys only near its two ends:
 *
 *    bounds    a         f         m         t
 *    keys      |   512   |   530   |   498   |
 *
 * To count from "c" to "t", the keys from "c" to "f" are read, and 530 and 498 are added. "c" then becomes a
 * boundary, so the same count needs no read the next time. A short range is simply read, and gets boundaries
 * only if it is counted often.
 *
 * The counts are only in memory, because storing them would add a write to every put. So they must be rebuilt
 * after a restart. `refine` does that in small steps, and also divides segments that have grown. If the
 * segments need too much memory, neighbours are joined. Counts stay exact then, but read more keys.
 */
import { binaryString, binaryStringToBytes, compareBytes, EMPTY_BYTES } from "@quorate/base";
import { CountedSegments, type KeyTotals, type KeySpaceRegion, type Segment } from "./counted-segments";
import { isBefore } from "../model/key-range";
import type { RemovedSpan } from "../changes/removed-keys";
import type { KeyCount, RangeTail } from "../model/view";

/** Reads keys in order. `bytes` is the size of a key with its value, if sizes are wanted. */
export interface KeyReader extends Disposable {
  next(): { readonly key: Uint8Array; readonly bytes?: number } | undefined;
}

/**
 * Opens a reader for the keys of a range.
 *
 * @param to `undefined` means no upper bound.
 */
export type OpenKeys = (from: Uint8Array, to: Uint8Array | undefined) => KeyReader;

/** A key count, with the bytes of the counted keys and their values. */
export interface KeySize extends KeyCount {
  readonly bytes: number;
}

export interface KeyCountsOptions {
  /** Memory for the counts. */
  readonly bytesMax: number;
  /** Keys in a segment. Default 512, which take a millisecond or two to read. */
  readonly segmentKeys?: number;
}

/**
 * The size of a short range, as a fraction of a segment's keys. A short range is counted by reading it,
 * because storing its boundaries wouldn't pay off.
 */
const SHORT_RANGE_FRACTION = 1 / 8;
/** A segment is divided when it has more than this many times the usual number of keys. */
const GROWTH_MAX = 4;
/** How many keys are read at most before their segments are added. */
const ADDED_KEYS_MAX = 100_000;
/** The longest key that is used as a boundary, so that many boundaries fit into memory. */
const BOUNDARY_BYTES_MAX = 1024;
/**
 * A short range gets boundaries once it has been counted this often. It has few keys, but each scan of it may
 * have to skip any number of RocksDB tombstones.
 */
const SHORT_COUNTS_MAX = 8;
/** For how many short ranges the number of count requests is tracked. */
const SHORT_RANGES_MAX = 1024;

/** The counts of the current keys. */
export class KeyCounts {
  readonly #openKeys: OpenKeys;
  readonly #segments: CountedSegments;
  /** How often each short range was counted, by its start as a binary string. */
  readonly #shortCounts = new Map<string, number>();
  #isRefined = false;
  #total: KeyTotals | undefined;

  constructor(open: OpenKeys, options: KeyCountsOptions) {
    this.#openKeys = open;
    this.#segments = new CountedSegments({ segmentKeys: 512, ...options });
  }

  /** False while `refine` has something to do. */
  get isRefined(): boolean {
    return this.#isRefined;
  }

  /** The number of all keys; `undefined` until `refine` has counted them. */
  get total(): number | undefined {
    return this.#total?.count;
  }

  /** The bytes of all keys and values; `undefined` until `refine` has counted them. */
  get totalBytes(): number | undefined {
    return this.#total?.bytes;
  }

  /**
   * Counts the keys of a range.
   *
   * @param readMax The count stops after it has read about this many keys. At least 1.
   */
  count(from: Uint8Array, to: Uint8Array | undefined, readMax = Number.POSITIVE_INFINITY): KeyCount {
    const { count, read, next } = this.measure(from, to, readMax);
    return { count, read, next };
  }

  /** Like `count`, with the bytes. */
  measure(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    if (!isBefore(from, to)) return { count: 0, bytes: 0, read: 0, next: undefined };
    const cached = this.#segments.sum(from, to);
    if (cached !== undefined) return { ...cached, read: 0, next: undefined };
    const canBeBoundaries = from.length <= BOUNDARY_BYTES_MAX && (to?.length ?? 0) <= BOUNDARY_BYTES_MAX;
    const scanned = this.#countByReading(
      from,
      to,
      canBeBoundaries ? SHORT_RANGE_FRACTION * this.#segments.segmentKeys : readMax,
    );
    if (!canBeBoundaries || (scanned.next === undefined && !this.#isOftenCounted(from))) return scanned;
    const counted = this.#countSegments(Uint8Array.from(from), to && Uint8Array.from(to), readMax);
    this.#segments.enforceMemoryLimit();
    return counted;
  }

  /** See {@link CountedSegments.tail}. */
  tail(from: Uint8Array, to: Uint8Array | undefined, keys: number): RangeTail | undefined {
    return this.#segments.tail(from, to, keys);
  }

  /**
   * Returns the key at which a scan of the range can start: after the empty segments at its beginning, but
   * before any existing key.
   */
  skipEmptySegments(from: Uint8Array, to: Uint8Array | undefined): Uint8Array {
    const gap = this.#segments.gapNear(from);
    if (gap === undefined || !isBefore(gap.from, to)) return from;
    if (isBefore(from, gap.from) && this.#countByReading(from, gap.from, 0).next !== undefined) return from;
    return isBefore(gap.to, to) ? gap.to : to!;
  }

  /**
   * Returns the key at which the cumulative size of a range exceeds `bytes`, or `undefined` if finding it
   * would take many reads. The range must have been measured.
   */
  keyAtByte(from: Uint8Array, to: Uint8Array | undefined, bytes: number): Uint8Array | undefined {
    const skipped = this.#segments.skip(from, bytes);
    using keys = this.#openKeys(skipped.from, to);
    for (
      let read = 0, bytesLeft = skipped.bytes;
      read <= GROWTH_MAX * this.#segments.segmentKeys;
      read += 1
    ) {
      const row = keys.next();
      bytesLeft -= row?.bytes ?? 0;
      if (row === undefined || bytesLeft < 0) return row?.key;
    }
    return undefined;
  }

  /** Must be called for each key that is created (1) or deleted (-1), or whose size changes (0). */
  change(key: Uint8Array, countDelta: 1 | 0 | -1, bytesDelta = 0): void {
    if (this.#total !== undefined) {
      this.#total.count += countDelta;
      this.#total.bytes += bytesDelta;
    }
    const segment = this.#segments.change(key, countDelta, bytesDelta);
    if (segment !== undefined && this.#hasGrown(segment)) this.#isRefined = false;
  }

  /** Like `change` for each of the keys, with one search for each segment. */
  remove({ names, liveBytes }: RemovedSpan): void {
    if (this.#total !== undefined) {
      this.#total.count -= names.length;
      for (let index = 0; index < names.length; index += 1) this.#total.bytes -= liveBytes[index]!;
    }
    for (let index = 0; index < names.length;) {
      const key = binaryStringToBytes(names[index]!);
      const segment = this.#segments.findSegment(key);
      const to = segment === undefined ? this.#segments.nextSegmentStart(key) : segment.to;
      const end = to && binaryString(to);
      const first = index;
      let bytes = 0;
      for (; index < names.length && (end === undefined || names[index]! < end); index += 1)
        bytes += liveBytes[index]!;
      this.#segments.change(key, first - index, -bytes);
    }
  }

  /** Counts ahead: reads about `readMax` keys in parts that are not counted yet or have grown. */
  refine(readMax: number): void {
    const region = this.#segments.findFirstRegion((segment) => this.#hasGrown(segment));
    this.#isRefined = region === undefined;
    if (region === undefined) this.#total ??= this.#segments.sum(EMPTY_BYTES, undefined);
    else this.#refine(region, readMax);
  }

  /**
   * Does a step of `refine` in the segment around `boundary`, if that segment has grown large. Setting a
   * boundary reads the rest of its segment at once, which could otherwise be any number of keys.
   *
   * @returns False if there was nothing to do.
   */
  refineAround(boundary: Uint8Array, readMax: number): boolean {
    const segment = this.#segments.findSegment(boundary);
    if (segment === undefined || !this.#hasGrown(segment) || compareBytes(segment.from, boundary) === 0)
      return false;
    this.#refine({ from: segment.from, to: segment.to, segment }, readMax);
    return true;
  }

  #refine(region: KeySpaceRegion, readMax: number): void {
    const segments = this.#readSegments(region.from, region.to, readMax);
    if (region.segment === undefined) this.#segments.add(segments);
    else this.#segments.replace(region.segment, withRemainder(region.segment, segments));
    this.#segments.enforceMemoryLimit();
  }

  #isOftenCounted(from: Uint8Array): boolean {
    const name = binaryString(from);
    const counts = (this.#shortCounts.get(name) ?? 0) + 1;
    if (counts >= SHORT_COUNTS_MAX) return this.#shortCounts.delete(name);
    if (counts === 1 && this.#shortCounts.size >= SHORT_RANGES_MAX) this.#shortCounts.clear();
    this.#shortCounts.set(name, counts);
    return false;
  }

  #hasGrown({ count, readCount = 0 }: Segment): boolean {
    return count > GROWTH_MAX * Math.max(this.#segments.segmentKeys, readCount);
  }

  #countByReading(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    using keys = this.#openKeys(from, to);
    for (let count = 0, bytes = 0; ; count += 1) {
      const row = keys.next();
      if (row === undefined) return { count, bytes, read: count, next: undefined };
      if (count >= readMax) return { count, bytes, read: count, next: row.key };
      bytes += row.bytes ?? 0;
    }
  }

  #countSegments(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    let read = this.#splitAt(from) + (to === undefined ? 0 : this.#splitAt(to));
    let count = 0;
    let bytes = 0;
    for (let position = from; ;) {
      const segment = this.#segments.findSegment(position);
      if (segment === undefined) {
        const next = this.#segments.nextSegmentStart(position);
        const end = next !== undefined && isBefore(next, to) ? next : to;
        const segments = this.#readSegments(position, end, Math.min(readMax - read, ADDED_KEYS_MAX));
        this.#segments.add(segments);
        for (const added of segments) read += added.count;
        continue;
      }
      count += segment.count;
      bytes += segment.bytes;
      if (segment.to === undefined || !isBefore(segment.to, to))
        return { count, bytes, read, next: undefined };
      position = segment.to;
      if (read >= readMax && this.#segments.findSegment(position) === undefined)
        return { count, bytes, read, next: position };
    }
  }

  /**
   * Splits the segment at `boundary`, if that part of the key space is counted.
   *
   * @returns How many keys were read.
   */
  #splitAt(boundary: Uint8Array): number {
    const segment = this.#segments.findSegment(boundary);
    if (segment === undefined || compareBytes(segment.from, boundary) === 0) return 0;
    const upperParts =
      segment.count === 0
        ? [{ from: boundary, to: segment.to, count: 0, bytes: 0 }]
        : this.#readSegments(boundary, segment.to);
    const lowerPart = { from: segment.from, to: boundary, ...subtractTotals(segment, upperParts) };
    this.#segments.replace(segment, [lowerPart, ...upperParts]);
    return segment.count - lowerPart.count;
  }

  /**
   * Reads keys and divides them into segments of `segmentKeys` keys. Stops at the first boundary after
   * `readMax` keys.
   */
  #readSegments(from: Uint8Array, to: Uint8Array | undefined, readMax = Number.POSITIVE_INFINITY): Segment[] {
    using keys = this.#openKeys(from, to);
    const segments: Segment[] = [];
    let start = from;
    let count = 0;
    let bytes = 0;
    let read = 0;
    for (let row = keys.next(); row !== undefined; row = keys.next()) {
      if (count >= this.#segments.segmentKeys && row.key.length <= BOUNDARY_BYTES_MAX) {
        const boundary = Uint8Array.from(row.key);
        segments.push({ from: start, to: boundary, count, bytes, readCount: count });
        if (read >= readMax) return segments;
        start = boundary;
        count = 0;
        bytes = 0;
      }
      count += 1;
      bytes += row.bytes ?? 0;
      read += 1;
    }
    segments.push({ from: start, to, count, bytes, readCount: count });
    return segments;
  }
}

/** Returns the segments that replace `segment`: those that were read, and one for the unread remainder. */
function withRemainder(segment: Segment, readSegments: readonly Segment[]): readonly Segment[] {
  const { to } = readSegments.at(-1)!;
  return to === segment.to
    ? readSegments
    : [...readSegments, { from: to!, to: segment.to, ...subtractTotals(segment, readSegments) }];
}

function subtractTotals(total: KeyTotals, parts: readonly KeyTotals[]): KeyTotals {
  return {
    count: parts.reduce((remainder, { count }) => remainder - count, total.count),
    bytes: parts.reduce((remainder, { bytes }) => remainder - bytes, total.bytes),
  };
}
