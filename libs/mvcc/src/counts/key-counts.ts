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
 * after a restart. `countAhead` does that in small steps, and also divides segments that have grown. If the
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
  /** The memory limit for the cached counts. */
  readonly bytesMax: number;
  /**
   * The target number of keys in a segment (a key range whose count is cached). The default is 512. That many
   * keys take a millisecond or two to read.
   */
  readonly segmentKeys?: number;
}

/**
 * A range is "short" if it has at most this fraction of the keys of a segment (a key range whose count is
 * cached). A short range is counted by reading it, because caching its count wouldn't pay off.
 */
const SHORT_RANGE_FRACTION = 1 / 8;
/**
 * A segment (a key range whose count is cached) is split when it grows beyond this multiple of the target
 * number of keys.
 */
const SEGMENT_GROWTH_FACTOR_MAX = 4;
/**
 * The maximum number of keys that a count reads in one step, before it stores the counts of the ranges that
 * it has read.
 */
const KEYS_PER_READ_STEP_MAX = 100_000;
/** The longest key that is used as a boundary, so that many boundaries fit into memory. */
const BOUNDARY_BYTES_MAX = 1024;
/**
 * The count of a short range is cached once the range has been counted this many times. A short range has few
 * keys, but each scan of it may have to skip any number of RocksDB tombstones.
 */
const SHORT_RANGE_COUNTS_BEFORE_CACHING = 8;
/** The maximum number of short ranges whose count requests are tracked. */
const TRACKED_SHORT_RANGES_MAX = 1024;

/** The counts of the current keys. */
export class KeyCounts {
  readonly #openKeys: OpenKeys;
  readonly #segments: CountedSegments;
  /** How often each short range was counted, by its start as a binary string. */
  readonly #countRequestsByShortRange = new Map<string, number>();
  #isFullyCounted = false;
  /** The number and the bytes of all keys in the store; `undefined` until all keys are counted. */
  #total: KeyTotals | undefined;

  constructor(open: OpenKeys, options: KeyCountsOptions) {
    this.#openKeys = open;
    this.#segments = new CountedSegments({ segmentKeys: 512, ...options });
  }

  /**
   * True once all keys are counted and no counted range needs splitting, so that `countAhead` has nothing
   * left to do.
   */
  get isFullyCounted(): boolean {
    return this.#isFullyCounted;
  }

  /** The number of all keys; `undefined` until `countAhead` has counted them. */
  get total(): number | undefined {
    return this.#total?.count;
  }

  /** The bytes of all keys and values; `undefined` until `countAhead` has counted them. */
  get totalBytes(): number | undefined {
    return this.#total?.bytes;
  }

  /**
   * Counts the keys of a range.
   *
   * @param keysToReadMax The count stops after it has read about this many keys. At least 1.
   */
  count(from: Uint8Array, to: Uint8Array | undefined, keysToReadMax = Number.POSITIVE_INFINITY): KeyCount {
    const { count, read, next } = this.measure(from, to, keysToReadMax);
    return { count, read, next };
  }

  /** Counts the keys of a range like `count`, and also adds up the bytes of the keys and their values. */
  measure(from: Uint8Array, to: Uint8Array | undefined, keysToReadMax: number): KeySize {
    if (!isBefore(from, to)) return { count: 0, bytes: 0, read: 0, next: undefined };
    const cachedTotals = this.#segments.sum(from, to);
    if (cachedTotals !== undefined) return { ...cachedTotals, read: 0, next: undefined };
    const areBoundsShortEnoughToCache =
      from.length <= BOUNDARY_BYTES_MAX && (to?.length ?? 0) <= BOUNDARY_BYTES_MAX;
    const scannedSize = this.#countByReading(
      from,
      to,
      areBoundsShortEnoughToCache ? SHORT_RANGE_FRACTION * this.#segments.segmentKeys : keysToReadMax,
    );
    if (
      !areBoundsShortEnoughToCache ||
      (scannedSize.next === undefined && !this.#recordCountAndCheckIfFrequent(from))
    )
      return scannedSize;
    const rangeSize = this.#countSegments(Uint8Array.from(from), to && Uint8Array.from(to), keysToReadMax);
    this.#segments.enforceMemoryLimit();
    return rangeSize;
  }

  /** Returns the last part of a range that has at least `keyCount` keys. See {@link CountedSegments.tail}. */
  tail(from: Uint8Array, to: Uint8Array | undefined, keyCount: number): RangeTail | undefined {
    return this.#segments.tail(from, to, keyCount);
  }

  /**
   * Returns the key at which a scan of the range can start. The result skips the leading part of the range
   * that the cached counts show to be empty, and never skips an existing key.
   */
  skipEmptySegments(from: Uint8Array, to: Uint8Array | undefined): Uint8Array {
    const emptyRange = this.#segments.gapNear(from);
    if (emptyRange === undefined || !isBefore(emptyRange.from, to)) return from;
    if (isBefore(from, emptyRange.from) && this.#countByReading(from, emptyRange.from, 0).next !== undefined)
      return from;
    return isBefore(emptyRange.to, to) ? emptyRange.to : to!;
  }

  /**
   * Returns the key at which the cumulative size of a range exceeds `bytes`, or `undefined` if finding it
   * would take many reads. `measure` must have been called for the range before.
   */
  keyAtByte(from: Uint8Array, to: Uint8Array | undefined, bytes: number): Uint8Array | undefined {
    const afterWholeSegments = this.#segments.skip(from, bytes);
    using keys = this.#openKeys(afterWholeSegments.from, to);
    for (
      let keysRead = 0, bytesLeft = afterWholeSegments.bytes;
      keysRead <= SEGMENT_GROWTH_FACTOR_MAX * this.#segments.segmentKeys;
      keysRead += 1
    ) {
      const row = keys.next();
      bytesLeft -= row?.bytes ?? 0;
      if (row === undefined || bytesLeft < 0) return row?.key;
    }
    return undefined;
  }

  /**
   * Updates the counts for one key. Must be called for each key that is created (`countDelta` 1) or deleted
   * (-1), or whose size changes (0).
   */
  change(key: Uint8Array, countDelta: 1 | 0 | -1, bytesDelta = 0): void {
    if (this.#total !== undefined) {
      this.#total.count += countDelta;
      this.#total.bytes += bytesDelta;
    }
    const segment = this.#segments.change(key, countDelta, bytesDelta);
    if (segment !== undefined && this.#needsSplit(segment)) this.#isFullyCounted = false;
  }

  /**
   * Updates the counts for the keys of a bulk deletion. Unlike a call of `change` for each key, this searches
   * only once for each affected segment (counted key range).
   */
  remove({ names: keyStrings, liveBytes }: RemovedSpan): void {
    if (this.#total !== undefined) {
      this.#total.count -= keyStrings.length;
      for (let index = 0; index < keyStrings.length; index += 1) this.#total.bytes -= liveBytes[index]!;
    }
    for (let index = 0; index < keyStrings.length;) {
      const key = binaryStringToBytes(keyStrings[index]!);
      const segment = this.#segments.findSegment(key);
      const to = segment === undefined ? this.#segments.nextSegmentStart(key) : segment.to;
      const endKeyString = to && binaryString(to);
      const firstIndex = index;
      let removedBytes = 0;
      for (
        ;
        index < keyStrings.length && (endKeyString === undefined || keyStrings[index]! < endKeyString);
        index += 1
      )
        removedBytes += liveBytes[index]!;
      this.#segments.change(key, firstIndex - index, -removedBytes);
    }
  }

  /**
   * Counts keys in advance: reads about `readMax` keys of a range that isn't counted yet, or that has grown
   * and must be split.
   */
  countAhead(readMax: number): void {
    const region = this.#segments.findFirstRegion((segment) => this.#needsSplit(segment));
    this.#isFullyCounted = region === undefined;
    if (region === undefined) this.#total ??= this.#segments.sum(EMPTY_BYTES, undefined);
    else this.#countRegion(region, readMax);
  }

  /**
   * Splits the segment (counted key range) that contains `boundary`, if that segment has grown large. One
   * call reads about `readMax` keys. Without the split, a later count that starts or ends at `boundary` would
   * read the rest of the segment at once, which could be any number of keys.
   *
   * @returns False if there was nothing to do.
   */
  countAround(boundary: Uint8Array, readMax: number): boolean {
    const segment = this.#segments.findSegment(boundary);
    if (segment === undefined || !this.#needsSplit(segment) || compareBytes(segment.from, boundary) === 0)
      return false;
    this.#countRegion({ from: segment.from, to: segment.to, segment }, readMax);
    return true;
  }

  #countRegion(region: KeySpaceRegion, readMax: number): void {
    const segments = this.#readSegments(region.from, region.to, readMax);
    if (region.segment === undefined) this.#segments.add(segments);
    else this.#segments.replace(region.segment, withRemainder(region.segment, segments));
    this.#segments.enforceMemoryLimit();
  }

  #recordCountAndCheckIfFrequent(from: Uint8Array): boolean {
    const startKeyString = binaryString(from);
    const requestCount = (this.#countRequestsByShortRange.get(startKeyString) ?? 0) + 1;
    if (requestCount >= SHORT_RANGE_COUNTS_BEFORE_CACHING)
      return this.#countRequestsByShortRange.delete(startKeyString);
    if (requestCount === 1 && this.#countRequestsByShortRange.size >= TRACKED_SHORT_RANGES_MAX)
      this.#countRequestsByShortRange.clear();
    this.#countRequestsByShortRange.set(startKeyString, requestCount);
    return false;
  }

  #needsSplit({ count, readCount = 0 }: Segment): boolean {
    return count > SEGMENT_GROWTH_FACTOR_MAX * Math.max(this.#segments.segmentKeys, readCount);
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
    let keysRead = this.#splitAt(from) + (to === undefined ? 0 : this.#splitAt(to));
    let count = 0;
    let bytes = 0;
    for (let currentKey = from; ;) {
      const segment = this.#segments.findSegment(currentKey);
      if (segment === undefined) {
        const nextSegmentStart = this.#segments.nextSegmentStart(currentKey);
        const end = nextSegmentStart !== undefined && isBefore(nextSegmentStart, to) ? nextSegmentStart : to;
        const segments = this.#readSegments(
          currentKey,
          end,
          Math.min(readMax - keysRead, KEYS_PER_READ_STEP_MAX),
        );
        this.#segments.add(segments);
        for (const addedSegment of segments) keysRead += addedSegment.count;
        continue;
      }
      count += segment.count;
      bytes += segment.bytes;
      if (segment.to === undefined || !isBefore(segment.to, to))
        return { count, bytes, read: keysRead, next: undefined };
      currentKey = segment.to;
      if (keysRead >= readMax && this.#segments.findSegment(currentKey) === undefined)
        return { count, bytes, read: keysRead, next: currentKey };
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
   * Reads the keys of a range and divides them into segments (counted key ranges) of `segmentKeys` keys each.
   * Stops at the first segment boundary after `readMax` keys.
   */
  #readSegments(from: Uint8Array, to: Uint8Array | undefined, readMax = Number.POSITIVE_INFINITY): Segment[] {
    using keys = this.#openKeys(from, to);
    const segments: Segment[] = [];
    let segmentStart = from;
    let count = 0;
    let bytes = 0;
    let keysRead = 0;
    for (let row = keys.next(); row !== undefined; row = keys.next()) {
      if (count >= this.#segments.segmentKeys && row.key.length <= BOUNDARY_BYTES_MAX) {
        const boundary = Uint8Array.from(row.key);
        segments.push({ from: segmentStart, to: boundary, count, bytes, readCount: count });
        if (keysRead >= readMax) return segments;
        segmentStart = boundary;
        count = 0;
        bytes = 0;
      }
      count += 1;
      bytes += row.bytes ?? 0;
      keysRead += 1;
    }
    segments.push({ from: segmentStart, to, count, bytes, readCount: count });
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
