/**
 * Counts the keys of a range without reading all of them each time.
 *
 * The response to a range has the number of all its keys, even if a limit lets it return only a few. A client that lists a million keys in
 * pages of 500 gets such a count with each page. etcd counts in its index, which holds every key in memory. Here the keys are on disk, and
 * scanning the rest of the range for each page would take time in the square of the range's size.
 *
 * So the key space is divided at some keys, the *borders*, into *segments* of about 512 keys. The number of keys and bytes in each segment
 * is remembered, and each write updates its segment. A count adds up whole segments, and reads keys only near its two ends:
 *
 *    borders   a         f         m         t
 *    keys      |   512   |   530   |   498   |
 *
 * To count from "c" to "t", the keys from "c" to "f" are read, and 530 and 498 are added. "c" then becomes a border, so the same count
 * needs no read the next time. A short range is simply read, and gets borders only if it is counted often.
 *
 * The counts are only in memory, because storing them would add a write to every put. So they must be made again after a start. `refine`
 * does that in small steps, and also divides segments that have grown. If the segments need too much memory, neighbours are joined. Counts
 * stay exact then, but read more keys.
 */
import { binaryString, bytesOfBinaryString, compareBytes, EMPTY_BYTES } from "@quorate/base";
import { CountedSegments, type Amount, type Place, type Segment } from "./counted-segments";
import { isBefore } from "../model/key-range";
import type { RemovedSpan } from "../changes/removed-keys";
import type { KeyCount, Tail } from "../model/view";

/** Reads keys in order. `bytes` is the size of a key with its value, if sizes are wanted. */
export interface KeyReader extends Disposable {
  next(): { readonly key: Uint8Array; readonly bytes?: number } | undefined;
}

/** @param to `undefined`: no upper end. */
export type OpenKeys = (from: Uint8Array, to: Uint8Array | undefined) => KeyReader;

/** Also has the bytes of the counted keys and their values. */
export interface KeySize extends KeyCount {
  readonly bytes: number;
}

export interface KeyCountsOptions {
  /** Memory for the counts. */
  readonly bytesMax: number;
  /** Keys in a segment. Default 512, which take a millisecond or two to read. */
  readonly segmentKeys?: number;
}

/** A range with at most this part of a segment's keys is counted by reading it. Keeping its borders wouldn't pay off. */
const SHORT_PART = 1 / 8;
/** A segment is divided when it has more than this many times the usual number of keys. */
const GROWTH_MAX = 4;
/** Keys that are read before their segments are added. */
const ADDED_KEYS_MAX = 100_000;
/** Longer keys are not used as borders, so that many borders fit into memory. */
const BORDER_BYTES_MAX = 1024;
/**
 * A short range gets borders once it has been counted this often. It has few keys, but each scan of it may have to skip any number of
 * deleted ones.
 */
const SHORT_COUNTS_MAX = 8;
/** Short ranges whose counts are remembered. */
const SHORT_RANGES_MAX = 1024;

/** The counts of the current keys. */
export class KeyCounts {
  readonly #open: OpenKeys;
  readonly #segments: CountedSegments;
  /** How often each short range was counted, by its start as a binary string. */
  readonly #shortCounts = new Map<string, number>();
  #isRefined = false;
  #total: Amount | undefined;

  constructor(open: OpenKeys, options: KeyCountsOptions) {
    this.#open = open;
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

  /** The bytes of all keys and values; `undefined` like `total`. */
  get totalBytes(): number | undefined {
    return this.#total?.bytes;
  }

  /** @param readMax Stops after about this many read keys. 1 or more. */
  count(from: Uint8Array, to: Uint8Array | undefined, readMax = Number.POSITIVE_INFINITY): KeyCount {
    const { count, read, next } = this.measure(from, to, readMax);
    return { count, read, next };
  }

  /** Like `count`, with the bytes. */
  measure(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    if (!isBefore(from, to)) return { count: 0, bytes: 0, read: 0, next: undefined };
    const known = this.#segments.sum(from, to);
    if (known !== undefined) return { ...known, read: 0, next: undefined };
    const hasBorders = from.length <= BORDER_BYTES_MAX && (to?.length ?? 0) <= BORDER_BYTES_MAX;
    const first = this.#countByReading(
      from,
      to,
      hasBorders ? SHORT_PART * this.#segments.segmentKeys : readMax,
    );
    if (!hasBorders || (first.next === undefined && !this.#isOftenCounted(from))) return first;
    const counted = this.#countSegments(Uint8Array.from(from), to && Uint8Array.from(to), readMax);
    this.#segments.makeRoom();
    return counted;
  }

  /** See {@link CountedSegments.tail}. */
  tail(from: Uint8Array, to: Uint8Array | undefined, keys: number): Tail | undefined {
    return this.#segments.tail(from, to, keys);
  }

  /** Returns a start for the range that skips no key, but skips the empty segments at its beginning. */
  startOf(from: Uint8Array, to: Uint8Array | undefined): Uint8Array {
    const gap = this.#segments.gapNear(from);
    if (gap === undefined || !isBefore(gap.from, to)) return from;
    if (isBefore(from, gap.from) && this.#countByReading(from, gap.from, 0).next !== undefined) return from;
    return isBefore(gap.to, to) ? gap.to : to!;
  }

  /** Returns the key with which a range that was measured exceeds `bytes`; `undefined` if that would take many reads. */
  keyAtByte(from: Uint8Array, to: Uint8Array | undefined, bytes: number): Uint8Array | undefined {
    const near = this.#segments.skip(from, bytes);
    using keys = this.#open(near.from, to);
    for (let read = 0, left = near.bytes; read <= GROWTH_MAX * this.#segments.segmentKeys; read += 1) {
      const row = keys.next();
      left -= row?.bytes ?? 0;
      if (row === undefined || left < 0) return row?.key;
    }
    return undefined;
  }

  /** Must be called for each key that is created (1) or deleted (-1), or whose size changes (0). */
  change(key: Uint8Array, difference: 1 | 0 | -1, grownBytes = 0): void {
    if (this.#total !== undefined) {
      this.#total.count += difference;
      this.#total.bytes += grownBytes;
    }
    const segment = this.#segments.change(key, difference, grownBytes);
    if (segment !== undefined && this.#hasGrown(segment)) this.#isRefined = false;
  }

  /** Like `change` for each of the keys, with one search for each segment. */
  remove({ names, liveBytes }: RemovedSpan): void {
    if (this.#total !== undefined) {
      this.#total.count -= names.length;
      for (let at = 0; at < names.length; at += 1) this.#total.bytes -= liveBytes[at]!;
    }
    for (let at = 0; at < names.length;) {
      const key = bytesOfBinaryString(names[at]!);
      const segment = this.#segments.at(key);
      const to = segment === undefined ? this.#segments.nextFrom(key) : segment.to;
      const end = to && binaryString(to);
      const first = at;
      let bytes = 0;
      for (; at < names.length && (end === undefined || names[at]! < end); at += 1) bytes += liveBytes[at]!;
      this.#segments.change(key, first - at, -bytes);
    }
  }

  /** Counts ahead: reads about `readMax` keys in parts that are not counted yet or have grown. */
  refine(readMax: number): void {
    const place = this.#segments.firstPlace((segment) => this.#hasGrown(segment));
    this.#isRefined = place === undefined;
    if (place === undefined) this.#total ??= this.#segments.sum(EMPTY_BYTES, undefined);
    else this.#refine(place, readMax);
  }

  /**
   * Does a step of `refine` in the segment around `border`, if that segment has grown large. Setting a border reads the rest of its segment
   * at once, which could otherwise be any number of keys.
   *
   * @returns False if there was nothing to do.
   */
  refineAround(border: Uint8Array, readMax: number): boolean {
    const segment = this.#segments.at(border);
    if (segment === undefined || !this.#hasGrown(segment) || compareBytes(segment.from, border) === 0)
      return false;
    this.#refine({ from: segment.from, to: segment.to, segment }, readMax);
    return true;
  }

  #refine(place: Place, readMax: number): void {
    const read = this.#read(place.from, place.to, readMax);
    if (place.segment === undefined) this.#segments.add(read);
    else this.#segments.replace(place.segment, withRest(place.segment, read));
    this.#segments.makeRoom();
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
    using keys = this.#open(from, to);
    for (let count = 0, bytes = 0; ; count += 1) {
      const row = keys.next();
      if (row === undefined) return { count, bytes, read: count, next: undefined };
      if (count >= readMax) return { count, bytes, read: count, next: row.key };
      bytes += row.bytes ?? 0;
    }
  }

  #countSegments(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    let read = this.#cutAt(from) + (to === undefined ? 0 : this.#cutAt(to));
    let count = 0;
    let bytes = 0;
    for (let position = from; ;) {
      const segment = this.#segments.at(position);
      if (segment === undefined) {
        const next = this.#segments.nextFrom(position);
        const end = next !== undefined && isBefore(next, to) ? next : to;
        const segments = this.#read(position, end, Math.min(readMax - read, ADDED_KEYS_MAX));
        this.#segments.add(segments);
        for (const added of segments) read += added.count;
        continue;
      }
      count += segment.count;
      bytes += segment.bytes;
      if (segment.to === undefined || !isBefore(segment.to, to))
        return { count, bytes, read, next: undefined };
      position = segment.to;
      if (read >= readMax && this.#segments.at(position) === undefined)
        return { count, bytes, read, next: position };
    }
  }

  /** Divides the segment at `border`, if that part is counted. @returns How many keys were read. */
  #cutAt(border: Uint8Array): number {
    const segment = this.#segments.at(border);
    if (segment === undefined || compareBytes(segment.from, border) === 0) return 0;
    const behind =
      segment.count === 0
        ? [{ from: border, to: segment.to, count: 0, bytes: 0 }]
        : this.#read(border, segment.to);
    const before = { from: segment.from, to: border, ...restOf(segment, behind) };
    this.#segments.replace(segment, [before, ...behind]);
    return segment.count - before.count;
  }

  /** Reads keys and sets a border after every `segmentKeys`. Stops at the first border after `readMax` keys. */
  #read(from: Uint8Array, to: Uint8Array | undefined, readMax = Number.POSITIVE_INFINITY): Segment[] {
    using keys = this.#open(from, to);
    const segments: Segment[] = [];
    let start = from;
    let count = 0;
    let bytes = 0;
    let read = 0;
    for (let row = keys.next(); row !== undefined; row = keys.next()) {
      if (count >= this.#segments.segmentKeys && row.key.length <= BORDER_BYTES_MAX) {
        const border = Uint8Array.from(row.key);
        segments.push({ from: start, to: border, count, bytes, readCount: count });
        if (read >= readMax) return segments;
        start = border;
        count = bytes = 0;
      }
      count += 1;
      bytes += row.bytes ?? 0;
      read += 1;
    }
    segments.push({ from: start, to, count, bytes, readCount: count });
    return segments;
  }
}

/** The parts of `segment`: those that were read, and the rest. */
function withRest(segment: Segment, read: readonly Segment[]): readonly Segment[] {
  const { to } = read.at(-1)!;
  return to === segment.to ? read : [...read, { from: to!, to: segment.to, ...restOf(segment, read) }];
}

function restOf(whole: Amount, parts: readonly Amount[]): Amount {
  return {
    count: parts.reduce((rest, { count }) => rest - count, whole.count),
    bytes: parts.reduce((rest, { bytes }) => rest - bytes, whole.bytes),
  };
}
