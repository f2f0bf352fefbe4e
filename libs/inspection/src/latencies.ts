/** A histogram of request latencies. Each bucket is 26 % wider than the one before. */
export interface Latencies {
  /** The index of the bucket that `counts` begins with. Earlier buckets are empty. */
  readonly first: number;
  readonly counts: readonly number[];
}

const BUCKETS_PER_DOUBLING = 3;
/** The lower bound of bucket 0, which also counts all faster requests. */
const FIRST_BUCKET_MS = 1 / 32;
/** The number of latency buckets. The last bucket begins at two minutes, and has no upper bound. */
export const LATENCY_BUCKETS = 67;

export function latencyBucketOf(ms: number): number {
  if (ms <= FIRST_BUCKET_MS) return 0;
  return Math.min(LATENCY_BUCKETS - 1, Math.floor(BUCKETS_PER_DOUBLING * Math.log2(ms / FIRST_BUCKET_MS)));
}

/**
 * Converts the counts of all latency buckets to a histogram that omits the empty buckets at both ends.
 *
 * @param counts The request count of each bucket.
 */
export function trimLatencies(counts: Uint32Array): Latencies | undefined {
  const first = counts.findIndex((count) => count > 0);
  const lastBucket = counts.findLastIndex((count) => count > 0);
  return first < 0 ? undefined : { first, counts: [...counts.subarray(first, lastBucket + 1)] };
}

/** Merges histograms. Unlike percentiles, bucket counts can be summed across gateways and seconds. */
export function mergeLatencies(histograms: readonly (Latencies | undefined)[]): Latencies | undefined {
  if (histograms.length === 1) return histograms[0];
  const total = new Uint32Array(LATENCY_BUCKETS);
  for (const histogram of histograms)
    histogram?.counts.forEach((count, index) => (total[histogram.first + index]! += count));
  return trimLatencies(total);
}

/**
 * Estimates a latency percentile from a histogram: the time within which `percent` % of the requests ended.
 */
export function percentileMs({ first: firstBucket, counts }: Latencies, percent: number): number {
  let remainingRank = (percent / 100) * counts.reduce((sum, count) => sum + count, 0);
  let index = 0;
  while (index < counts.length - 1 && remainingRank > counts[index]!) {
    remainingRank -= counts[index]!;
    index += 1;
  }
  return (
    FIRST_BUCKET_MS * 2 ** ((firstBucket + index + remainingRank / counts[index]!) / BUCKETS_PER_DOUBLING)
  );
}
