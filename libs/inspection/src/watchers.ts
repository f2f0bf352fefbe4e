/**
 * The number of watchers of one application. An application is all NATS clients that connect with the same
 * name.
 */
export interface NamedWatchers {
  readonly name: string;
  readonly watchers: number;
}

/** The label for NATS clients that give no name. */
export const UNNAMED_CLIENTS = "(no name)";
const OTHER_CLIENTS_LABEL = "(other)";
/**
 * The maximum number of client names for which watcher counts are listed. The limit bounds the metric's
 * cardinality, because each name is a series in Prometheus.
 */
const NAMES_MAX = 100;

/**
 * Sums the watcher counts by client name, and sorts them in descending order. Names beyond `NAMES_MAX` are
 * summed up under the name `(other)`.
 */
export function topWatchers(entries: Iterable<NamedWatchers>): NamedWatchers[] {
  const counts = new Map<string, number>();
  for (const { name, watchers } of entries)
    if (watchers > 0) counts.set(name, (counts.get(name) ?? 0) + watchers);
  const sortedCounts = Array.from(counts, ([name, watchers]) => ({ name, watchers })).sort(
    (a, b) => b.watchers - a.watchers,
  );
  const topEntries = sortedCounts.filter(({ name }) => name !== OTHER_CLIENTS_LABEL).slice(0, NAMES_MAX);
  const otherCount = countWatchers(sortedCounts) - countWatchers(topEntries);
  return otherCount === 0 ? topEntries : [...topEntries, { name: OTHER_CLIENTS_LABEL, watchers: otherCount }];
}

export function countWatchers(entries: readonly NamedWatchers[]): number {
  return entries.reduce((count, { watchers }) => count + watchers, 0);
}
