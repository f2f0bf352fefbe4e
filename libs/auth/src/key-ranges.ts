import { compareBytes, successorOf } from "@quorate/base";
import type { KeyPermission } from "./types";

type KeyRange = Pick<KeyPermission, "key" | "rangeEnd">;

interface Interval {
  readonly start: Uint8Array;
  /** The exclusive end. `undefined` means that there is no upper bound. */
  readonly end: Uint8Array | undefined;
}

/** A set of keys, made of ranges that may overlap or touch. */
export class KeyRanges {
  /** The merged intervals, sorted by their start. No two of them overlap or touch. */
  readonly #intervals: readonly Interval[];

  constructor(ranges: readonly KeyRange[]) {
    this.#intervals = mergeIntervals(ranges.map(toInterval).filter((interval) => !isEmpty(interval)));
  }

  /**
   * True if every key of the range is in the set. As in etcd, the result is false for an empty range (one
   * whose end is not above its start).
   */
  covers(range: KeyRange): boolean {
    const requestedInterval = toInterval(range);
    if (isEmpty(requestedInterval)) return false;
    let low = 0;
    let high = this.#intervals.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBytes(this.#intervals[middle]!.start, requestedInterval.start) <= 0) low = middle + 1;
      else high = middle;
    }
    const precedingInterval = this.#intervals[low - 1];
    return precedingInterval !== undefined && compareEnds(requestedInterval.end, precedingInterval.end) <= 0;
  }
}

/** True if the range is empty, which means that its end is not above its start. */
export function isEmptyRange(range: KeyRange): boolean {
  return isEmpty(toInterval(range));
}

function toInterval({ key, rangeEnd }: KeyRange): Interval {
  if (rangeEnd === undefined) return { start: key, end: successorOf(key) };
  const hasNoEnd = rangeEnd.length === 0 || (rangeEnd.length === 1 && rangeEnd[0] === 0);
  return { start: key, end: hasNoEnd ? undefined : rangeEnd };
}

function isEmpty({ start, end }: Interval): boolean {
  return end !== undefined && compareBytes(start, end) >= 0;
}

function mergeIntervals(intervals: readonly Interval[]): readonly Interval[] {
  const mergedIntervals: Interval[] = [];
  for (const interval of [...intervals].sort((a, b) => compareBytes(a.start, b.start))) {
    const lastMerged = mergedIntervals.at(-1);
    if (lastMerged === undefined || compareEnds(interval.start, lastMerged.end) > 0)
      mergedIntervals.push(interval);
    else if (compareEnds(interval.end, lastMerged.end) > 0)
      mergedIntervals[mergedIntervals.length - 1] = { start: lastMerged.start, end: interval.end };
  }
  return mergedIntervals;
}

/** Compares two interval ends. `undefined` (no upper bound) is higher than any key. */
function compareEnds(a: Uint8Array | undefined, b: Uint8Array | undefined): number {
  if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
  return compareBytes(a, b);
}
