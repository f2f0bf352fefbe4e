import { compareBytes, EMPTY_BYTES, equalBytes, pushAll } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { RangeTail } from "../model/view";

/** A number of keys, and the bytes of these keys and their values. */
export interface KeyTotals {
  count: number;
  bytes: number;
}

/** The keys from `from` (included) to `to` (excluded; `undefined`: no upper end). */
export interface Segment extends KeyTotals {
  from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /**
   * The number of keys that the segment had when it was read. It is above the usual size if its keys are too
   * long to be boundaries.
   */
  readonly readCount?: number;
}

/** A range without keys. */
export type Gap = Readonly<Record<"from" | "to", Uint8Array>>;

/** A segment, or a part of the key space that isn't counted yet. */
export interface KeySpaceRegion {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly segment: Segment | undefined;
}

/** The heap memory of a segment, without the bytes of its boundary key. */
const SEGMENT_OVERHEAD_BYTES = 300;
/** The upper limit for the usual size of a segment. Larger segments would save no reads. */
const SEGMENT_KEYS_MAX = 1 << 30;

/**
 * A sorted list of key ranges (segments) whose key counts are known. Segments never overlap. If they need too
 * much memory, neighbours are merged.
 */
export class CountedSegments {
  readonly #bytesMax: number;
  readonly #segmentKeysMin: number;
  #segmentKeys: number;
  /** In key order. */
  #segments: Segment[] = [];
  #bytes = 0;
  /** The last changed segment. It is tried first, because keys often change in order. */
  #lastChanged: Segment | undefined;

  constructor({ bytesMax, segmentKeys }: { readonly bytesMax: number; readonly segmentKeys: number }) {
    this.#bytesMax = bytesMax;
    this.#segmentKeysMin = segmentKeys;
    this.#segmentKeys = segmentKeys;
  }

  /** The usual size of a segment. It doubles when there are too many segments. */
  get segmentKeys(): number {
    return this.#segmentKeys;
  }

  /** Returns the segment that contains `key`, if there is one. */
  findSegment(key: Uint8Array): Segment | undefined {
    const segment = this.#segments[this.#indexAfter(key) - 1];
    return segment !== undefined && isBefore(key, segment.to) ? segment : undefined;
  }

  /** The start of the first segment after `key`. */
  nextSegmentStart(key: Uint8Array): Uint8Array | undefined {
    return this.#segments[this.#indexAfter(key)]?.from;
  }

  /** The keys in a range; `undefined` unless segments cover exactly this range. */
  sum(from: Uint8Array, to: Uint8Array | undefined): KeyTotals | undefined {
    const segments = this.#segments;
    const first = this.#indexAfter(from) - 1;
    const end = to === undefined ? segments.length : this.#indexAt(to);
    const head = segments[first];
    const last = segments[end - 1];
    if (head === undefined || last === undefined || first >= end) return undefined;
    if (!equalBytes(head.from, from) || !isSameBoundary(last.to, to)) return undefined;
    let { count, bytes } = head;
    for (let index = first + 1; index < end; index += 1) {
      const segment = segments[index]!;
      const boundary = segments[index - 1]!.to!;
      if (segment.from !== boundary) {
        if (!equalBytes(segment.from, boundary)) return undefined;
        segment.from = boundary; // so that the next call needs no comparison
      }
      count += segment.count;
      bytes += segment.bytes;
    }
    return { count, bytes };
  }

  /**
   * Skips the whole segments, from the boundary `from` on, that fit into `bytes`.
   *
   * @returns The next boundary, and the bytes that are left.
   */
  skip(from: Uint8Array, bytes: number): { readonly from: Uint8Array; readonly bytes: number } {
    for (let index = this.#indexAt(from); ; index += 1) {
      const segment = this.#segments[index];
      if (segment?.to === undefined || segment.bytes > bytes || !isSameBoundary(segment.from, from))
        return { from, bytes };
      from = segment.to;
      bytes -= segment.bytes;
    }
  }

  /**
   * Returns the shortest run of segments with the last `keys` keys of a range; `undefined` unless segments
   * cover exactly this range.
   */
  tail(from: Uint8Array, to: Uint8Array | undefined, keys: number): RangeTail | undefined {
    if (this.sum(from, to) === undefined) return undefined;
    const tail = { from, to, count: 0 };
    const first = this.#indexAt(from);
    const end = to === undefined ? this.#segments.length : this.#indexAt(to);
    for (let index = end - 1; index >= first && tail.count < keys; index -= 1) {
      const segment = this.#segments[index]!;
      if (segment.count === 0) continue;
      if (tail.count === 0) tail.to = segment.to;
      tail.from = segment.from;
      tail.count += segment.count;
    }
    return tail;
  }

  /** Returns the run of empty segments that begins with the segment of `key`, or with the next one. */
  gapNear(key: Uint8Array): Gap | undefined {
    let index = this.#indexAfter(key) - 1;
    if (this.findSegment(key)?.count !== 0) index += 1;
    let gap: Gap | undefined;
    for (let next = this.#segments[index]; next?.count === 0; next = this.#segments[(index += 1)]) {
      if (next.to === undefined || (gap !== undefined && !isSameBoundary(gap.to, next.from))) break;
      gap = { from: gap?.from ?? next.from, to: next.to };
    }
    return gap;
  }

  /** Adds adjacent segments, given in key order. They must not overlap existing ones. */
  add(segments: readonly Segment[]): void {
    this.#insert(this.#indexAfter(segments[0]!.from), 0, segments);
  }

  /** Replaces a segment by adjacent segments that cover the same range. */
  replace(segment: Segment, segments: readonly Segment[]): void {
    this.#bytes -= segmentMemoryBytes(segment);
    this.#insert(this.#indexAfter(segment.from) - 1, 1, segments);
  }

  /**
   * Updates the counts of the segment that contains `key`.
   *
   * @returns That segment; `undefined` if the key's range isn't counted yet.
   */
  change(key: Uint8Array, countDelta: number, bytesDelta: number): Segment | undefined {
    const last = this.#lastChanged;
    const isInLastSegment = last !== undefined && compareBytes(last.from, key) <= 0 && isBefore(key, last.to);
    const segment = isInLastSegment ? last : this.findSegment(key);
    if (segment !== undefined) {
      segment.count += countDelta;
      segment.bytes += bytesDelta;
    }
    this.#lastChanged = segment;
    return segment;
  }

  /** Returns the first region that isn't counted yet, or the first segment for which `matches` is true. */
  findFirstRegion(matches: (segment: Segment) => boolean): KeySpaceRegion | undefined {
    let from: Uint8Array | undefined = EMPTY_BYTES;
    for (const segment of this.#segments) {
      if (!isSameBoundary(segment.from, from)) return { from, to: segment.from, segment: undefined };
      if (matches(segment)) return { from: segment.from, to: segment.to, segment };
      if (segment.to === undefined) return undefined;
      from = segment.to;
    }
    return { from, to: undefined, segment: undefined };
  }

  /**
   * Enforces the memory limit. If it is exceeded, neighbours are merged until half of the memory is free, so
   * that this happens rarely.
   */
  enforceMemoryLimit(): void {
    if (this.#bytes <= this.#bytesMax) return;
    for (;;) {
      this.#join();
      if (this.#bytes <= this.#bytesMax / 2) return;
      if (this.#segmentKeys >= SEGMENT_KEYS_MAX) break;
      this.#segmentKeys *= 2;
    }
    // The segments have gaps between them and can't be joined, so all are dropped.
    this.#segments = [];
    this.#bytes = 0;
    this.#segmentKeys = this.#segmentKeysMin;
  }

  #join(): void {
    const joined: Segment[] = [];
    this.#bytes = 0;
    this.#lastChanged = undefined;
    let last: Segment | undefined;
    for (const segment of this.#segments) {
      const fits = last !== undefined && last.count + segment.count <= this.#segmentKeys;
      if (fits && last!.to !== undefined && isSameBoundary(last!.to, segment.from)) {
        last = {
          from: last!.from,
          to: segment.to,
          count: last!.count + segment.count,
          bytes: last!.bytes + segment.bytes,
        };
        joined[joined.length - 1] = last;
      } else {
        last = segment;
        joined.push(segment);
      }
    }
    for (const segment of joined) this.#bytes += segmentMemoryBytes(segment);
    this.#segments = joined;
  }

  #insert(index: number, replaced: number, segments: readonly Segment[]): void {
    const following = this.#segments.splice(index).slice(replaced);
    pushAll(this.#segments, segments);
    pushAll(this.#segments, following);
    for (const segment of segments) this.#bytes += segmentMemoryBytes(segment);
    this.#lastChanged = undefined;
  }

  /** Index of the first segment that begins after `key`. */
  #indexAfter(key: Uint8Array): number {
    return this.#search((from) => compareBytes(from, key) <= 0);
  }

  /** Index of the first segment that begins at or after `key`. */
  #indexAt(key: Uint8Array): number {
    return this.#search((from) => compareBytes(from, key) < 0);
  }

  #search(isBeforeTarget: (from: Uint8Array) => boolean): number {
    let from = 0;
    let to = this.#segments.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (isBeforeTarget(this.#segments[middle]!.from)) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

function isSameBoundary(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && equalBytes(a, b));
}

function segmentMemoryBytes({ from }: Segment): number {
  return from.length + SEGMENT_OVERHEAD_BYTES;
}
