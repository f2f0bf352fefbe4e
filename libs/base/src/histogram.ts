import { invariant } from "./invariant";

/**
 * Histogram buckets for request latency: upper bounds in seconds, from fast requests to those that wait for
 * an election.
 */
export const LATENCY_BUCKETS_SECONDS: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** etcd's histogram buckets for disk latency: 1 ms to 8 s. */
export const DISK_BUCKETS_SECONDS: readonly number[] = exponentialBuckets(0.001, 14);

/** etcd's histogram buckets for round trips between members: 0.1 ms to 3 s. */
export const ROUND_TRIP_BUCKETS_SECONDS: readonly number[] = exponentialBuckets(0.0001, 16);

/** A histogram with fixed buckets. An observation costs a linear search and two additions. */
export class Histogram {
  /**
   * The histogram's data: the non-cumulative count of each bucket, followed by the sum of all observed
   * values. The last bucket has no upper bound.
   */
  readonly #countsAndSum: Float64Array;

  /**
   * Returns the length of the array (`cells`) in which a histogram with these bounds stores its counts and
   * its sum.
   */
  static cellCount(bounds: readonly number[]): number {
    return bounds.length + 2;
  }

  /**
   * @param bounds Inclusive upper bounds in ascending order.
   * @param cells Shared memory for the counts, if another thread reads them. Only one thread may observe.
   */
  constructor(
    readonly bounds: readonly number[],
    cells: Float64Array = new Float64Array(Histogram.cellCount(bounds)),
  ) {
    invariant(
      bounds.every((bound, index) => index === 0 || bound > bounds[index - 1]!),
      "bounds of a histogram rise",
      { bounds },
    );
    this.#countsAndSum = cells;
  }

  observe(value: number): void {
    let bucket = 0;
    while (bucket < this.bounds.length && value > this.bounds[bucket]!) bucket += 1;
    this.#countsAndSum[bucket]! += 1;
    this.#countsAndSum[this.bounds.length + 1]! += value;
  }

  get counts(): readonly number[] {
    return [...this.#countsAndSum.subarray(0, this.bounds.length + 1)];
  }

  get sum(): number {
    return this.#countsAndSum[this.bounds.length + 1]!;
  }
}

function exponentialBuckets(firstBound: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => firstBound * 2 ** index);
}
