/** The end of an unbounded interval. It sorts after every binary string. */
export const NO_END = "\u0100";

interface Interval {
  readonly start: string;
  /** The exclusive end. */
  readonly end: string;
}

/**
 * A set of keys, stored as half-open intervals of binary strings. The first lookup after a change sorts and
 * merges the intervals. Later lookups only do a binary search.
 */
export class KeyIntervals {
  #intervals: Interval[] = [];
  #isSortedAndDisjoint = true;

  /** Adds the keys with start <= key < end. Does nothing if the interval is empty. */
  add(start: string, end: string): void {
    if (start >= end) return;
    this.#intervals.push({ start, end });
    this.#isSortedAndDisjoint = false;
  }

  /** Adds a single key. */
  addPoint(key: string): void {
    this.add(key, `${key}\0`);
  }

  addAll(others: KeyIntervals): void {
    for (const { start, end } of others.#intervals) this.add(start, end);
  }

  has(key: string): boolean {
    this.#sortAndMerge();
    let low = 0;
    let high = this.#intervals.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#intervals[middle]!.start <= key) low = middle + 1;
      else high = middle;
    }
    const candidate = this.#intervals[low - 1];
    return candidate !== undefined && key < candidate.end;
  }

  #sortAndMerge(): void {
    if (this.#isSortedAndDisjoint) return;
    const sorted = this.#intervals.sort((a, b) => {
      if (a.start < b.start) return -1;
      return a.start > b.start ? 1 : 0;
    });
    const merged: Interval[] = [];
    for (const interval of sorted) {
      const last = merged.at(-1);
      if (last === undefined || interval.start > last.end) merged.push(interval);
      else if (interval.end > last.end) merged[merged.length - 1] = { start: last.start, end: interval.end };
    }
    this.#intervals = merged;
    this.#isSortedAndDisjoint = true;
  }
}
