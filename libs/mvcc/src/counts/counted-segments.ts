import { compareBytes, EMPTY_BYTES, equalBytes, pushAll } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { RangeTail } from "../model/view";

/** A number of keys, and the bytes of these keys and their values. */
export interface KeyTotals {
  count: number;
  bytes: number;
}

/**
 * A key range with its key count. The range goes from `from` (included) to `to` (excluded; `undefined` means
 * no upper end).
 */
export interface Segment extends KeyTotals {
  from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /**
   * The number of keys that this key range had when it was counted by reading them. The number can exceed the
   * target number of keys per range, because very long keys can't serve as range boundaries.
   */
  readonly readCount?: number;
}

/** A range without keys. */
export type Gap = Readonly<Record<"from" | "to", Uint8Array>>;

/**
 * A part of the key space: either a segment (a key range whose keys are counted), or a range that isn't
 * counted yet.
 */
export interface KeySpaceRegion {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly segment: Segment | undefined;
}

/** The heap memory of one segment (a counted key range), without the bytes of its boundary key. */
const SEGMENT_OVERHEAD_BYTES = 300;
/**
 * The upper limit for the target number of keys in a segment (a counted key range). Larger segments would
 * save no reads.
 */
const SEGMENT_KEYS_MAX = 1 << 30;

/**
 * A sorted list of key ranges (segments) whose key counts are known. Segments never overlap. If they need too
 * much memory, neighbours are merged.
 */
export class CountedSegments {
  readonly #bytesMax: number;
  readonly #targetKeysPerSegmentMin: number;
  #targetKeysPerSegment: number;
  /** The counted key ranges, in key order. */
  #segments: Segment[] = [];
  #memoryBytes = 0;
  /** The last changed segment. It is tried first, because keys often change in order. */
  #lastChangedSegment: Segment | undefined;

  constructor({ bytesMax, segmentKeys }: { readonly bytesMax: number; readonly segmentKeys: number }) {
    this.#bytesMax = bytesMax;
    this.#targetKeysPerSegmentMin = segmentKeys;
    this.#targetKeysPerSegment = segmentKeys;
  }

  /**
   * The target number of keys in a segment (a counted key range). The target doubles when the segments take
   * too much memory.
   */
  get segmentKeys(): number {
    return this.#targetKeysPerSegment;
  }

  /** Returns the segment (counted key range) that contains `key`, if there is one. */
  findSegment(key: Uint8Array): Segment | undefined {
    const segment = this.#segments[this.#indexAfter(key) - 1];
    return segment !== undefined && isBefore(key, segment.to) ? segment : undefined;
  }

  /** Returns the start key of the first segment (counted key range) that begins after `key`. */
  nextSegmentStart(key: Uint8Array): Uint8Array | undefined {
    return this.#segments[this.#indexAfter(key)]?.from;
  }

  /**
   * Returns the number and the bytes of the keys in a range, by adding up its segments (counted key ranges).
   * Returns `undefined` unless the segments cover exactly this range.
   */
  sum(from: Uint8Array, to: Uint8Array | undefined): KeyTotals | undefined {
    const segments = this.#segments;
    const firstIndex = this.#indexAfter(from) - 1;
    const endIndex = to === undefined ? segments.length : this.#indexAtOrAfter(to);
    const firstSegment = segments[firstIndex];
    const lastSegment = segments[endIndex - 1];
    if (firstSegment === undefined || lastSegment === undefined || firstIndex >= endIndex) return undefined;
    if (!equalBytes(firstSegment.from, from) || !isSameBoundary(lastSegment.to, to)) return undefined;
    let { count, bytes } = firstSegment;
    for (let index = firstIndex + 1; index < endIndex; index += 1) {
      const segment = segments[index]!;
      const boundary = segments[index - 1]!.to!;
      if (segment.from !== boundary) {
        if (!equalBytes(segment.from, boundary)) return undefined;
        segment.from = boundary; // share one array, so that the next call needs no byte comparison
      }
      count += segment.count;
      bytes += segment.bytes;
    }
    return { count, bytes };
  }

  /**
   * Advances from the segment boundary `from` over consecutive segments (counted key ranges), as long as
   * their total size fits into `bytes`.
   *
   * @returns The boundary that was reached, and the part of `bytes` that is left.
   */
  skip(from: Uint8Array, bytes: number): { readonly from: Uint8Array; readonly bytes: number } {
    for (let index = this.#indexAtOrAfter(from); ; index += 1) {
      const segment = this.#segments[index];
      if (segment?.to === undefined || segment.bytes > bytes || !isSameBoundary(segment.from, from))
        return { from, bytes };
      from = segment.to;
      bytes -= segment.bytes;
    }
  }

  /**
   * Returns the last part of a range that has at least `keyCount` keys, or all keys if the range has fewer.
   * The part consists of whole segments (counted key ranges). Returns `undefined` unless the segments cover
   * exactly the given range.
   */
  tail(from: Uint8Array, to: Uint8Array | undefined, keyCount: number): RangeTail | undefined {
    if (this.sum(from, to) === undefined) return undefined;
    const tail = { from, to, count: 0 };
    const firstIndex = this.#indexAtOrAfter(from);
    const endIndex = to === undefined ? this.#segments.length : this.#indexAtOrAfter(to);
    for (let index = endIndex - 1; index >= firstIndex && tail.count < keyCount; index -= 1) {
      const segment = this.#segments[index]!;
      if (segment.count === 0) continue;
      if (tail.count === 0) tail.to = segment.to;
      tail.from = segment.from;
      tail.count += segment.count;
    }
    return tail;
  }

  /**
   * Returns a key range that is known to have no keys. The range consists of consecutive empty segments, and
   * begins with the segment that contains `key` or with the following segment.
   */
  gapNear(key: Uint8Array): Gap | undefined {
    let index = this.#indexAfter(key) - 1;
    if (this.findSegment(key)?.count !== 0) index += 1;
    let emptyRange: Gap | undefined;
    for (let segment = this.#segments[index]; segment?.count === 0; segment = this.#segments[(index += 1)]) {
      if (
        segment.to === undefined ||
        (emptyRange !== undefined && !isSameBoundary(emptyRange.to, segment.from))
      )
        break;
      emptyRange = { from: emptyRange?.from ?? segment.from, to: segment.to };
    }
    return emptyRange;
  }

  /** Adds adjacent segments, given in key order. They must not overlap existing ones. */
  add(segments: readonly Segment[]): void {
    this.#insert(this.#indexAfter(segments[0]!.from), 0, segments);
  }

  /** Replaces a segment by adjacent segments that cover the same range. */
  replace(segment: Segment, segments: readonly Segment[]): void {
    this.#memoryBytes -= segmentMemoryBytes(segment);
    this.#insert(this.#indexAfter(segment.from) - 1, 1, segments);
  }

  /**
   * Updates the counts of the segment that contains `key`.
   *
   * @returns That segment; `undefined` if the key's range isn't counted yet.
   */
  change(key: Uint8Array, countDelta: number, bytesDelta: number): Segment | undefined {
    const lastChangedSegment = this.#lastChangedSegment;
    const isInLastSegment =
      lastChangedSegment !== undefined &&
      compareBytes(lastChangedSegment.from, key) <= 0 &&
      isBefore(key, lastChangedSegment.to);
    const segment = isInLastSegment ? lastChangedSegment : this.findSegment(key);
    if (segment !== undefined) {
      segment.count += countDelta;
      segment.bytes += bytesDelta;
    }
    this.#lastChangedSegment = segment;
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
    if (this.#memoryBytes <= this.#bytesMax) return;
    for (;;) {
      this.#mergeAdjacentSegments();
      if (this.#memoryBytes <= this.#bytesMax / 2) return;
      if (this.#targetKeysPerSegment >= SEGMENT_KEYS_MAX) break;
      this.#targetKeysPerSegment *= 2;
    }
    // The segments aren't adjacent and can't be merged any further, so all of them are dropped.
    this.#segments = [];
    this.#memoryBytes = 0;
    this.#targetKeysPerSegment = this.#targetKeysPerSegmentMin;
  }

  #mergeAdjacentSegments(): void {
    const mergedSegments: Segment[] = [];
    this.#memoryBytes = 0;
    this.#lastChangedSegment = undefined;
    let previousSegment: Segment | undefined;
    for (const segment of this.#segments) {
      const fitsIntoPrevious =
        previousSegment !== undefined && previousSegment.count + segment.count <= this.#targetKeysPerSegment;
      if (
        fitsIntoPrevious &&
        previousSegment!.to !== undefined &&
        isSameBoundary(previousSegment!.to, segment.from)
      ) {
        previousSegment = {
          from: previousSegment!.from,
          to: segment.to,
          count: previousSegment!.count + segment.count,
          bytes: previousSegment!.bytes + segment.bytes,
        };
        mergedSegments[mergedSegments.length - 1] = previousSegment;
      } else {
        previousSegment = segment;
        mergedSegments.push(segment);
      }
    }
    for (const segment of mergedSegments) this.#memoryBytes += segmentMemoryBytes(segment);
    this.#segments = mergedSegments;
  }

  #insert(index: number, replacedCount: number, segments: readonly Segment[]): void {
    const followingSegments = this.#segments.splice(index).slice(replacedCount);
    pushAll(this.#segments, segments);
    pushAll(this.#segments, followingSegments);
    for (const segment of segments) this.#memoryBytes += segmentMemoryBytes(segment);
    this.#lastChangedSegment = undefined;
  }

  /** Index of the first segment that begins after `key`. */
  #indexAfter(key: Uint8Array): number {
    return this.#binarySearch((from) => compareBytes(from, key) <= 0);
  }

  /** Index of the first segment that begins at or after `key`. */
  #indexAtOrAfter(key: Uint8Array): number {
    return this.#binarySearch((from) => compareBytes(from, key) < 0);
  }

  #binarySearch(isBeforeTarget: (from: Uint8Array) => boolean): number {
    let lowIndex = 0;
    let highIndex = this.#segments.length;
    while (lowIndex < highIndex) {
      const middle = (lowIndex + highIndex) >>> 1;
      if (isBeforeTarget(this.#segments[middle]!.from)) lowIndex = middle + 1;
      else highIndex = middle;
    }
    return lowIndex;
  }
}

function isSameBoundary(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && equalBytes(a, b));
}

function segmentMemoryBytes({ from }: Segment): number {
  return from.length + SEGMENT_OVERHEAD_BYTES;
}
