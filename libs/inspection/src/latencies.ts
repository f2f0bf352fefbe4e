/** How many requests took how long. Each range of times is 26 % wider than the one before. */
export interface Latencies {
  /** The number of the first range that `counts` has. */
  readonly first: number;
  readonly counts: readonly number[];
}

const RANGES_PER_DOUBLING = 3;
/** Range 0 begins here, and also has the quicker requests. */
const SHORTEST_MS = 1 / 32;
/** The last range begins at two minutes, and has no end. */
export const LATENCY_RANGES = 67;

export function latencyRangeOf(ms: number): number {
  if (ms <= SHORTEST_MS) return 0;
  return Math.min(LATENCY_RANGES - 1, Math.floor(RANGES_PER_DOUBLING * Math.log2(ms / SHORTEST_MS)));
}

/** Leaves out the empty ranges at both ends. @param counts A count for each range. */
export function latenciesOf(counts: Uint32Array): Latencies | undefined {
  const first = counts.findIndex((count) => count > 0);
  const last = counts.findLastIndex((count) => count > 0);
  return first < 0 ? undefined : { first, counts: [...counts.subarray(first, last + 1)] };
}

/** Counts can be added up across gateways and seconds, which percentiles can't. */
export function totalLatencies(all: readonly (Latencies | undefined)[]): Latencies | undefined {
  if (all.length === 1) return all[0];
  const total = new Uint32Array(LATENCY_RANGES);
  for (const each of all) each?.counts.forEach((count, at) => (total[each.first + at]! += count));
  return latenciesOf(total);
}

/** Estimates the time within which `percent` of the requests ended. */
export function percentileMs({ first, counts }: Latencies, percent: number): number {
  let left = (percent / 100) * counts.reduce((sum, count) => sum + count, 0);
  let at = 0;
  while (at < counts.length - 1 && left > counts[at]!) left -= counts[at++]!;
  return SHORTEST_MS * 2 ** ((first + at + left / counts[at]!) / RANGES_PER_DOUBLING);
}
