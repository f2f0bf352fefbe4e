/** The watchers that all instances of a service have over NATS. */
export interface NamedWatchers {
  readonly name: string;
  readonly watchers: number;
}

/** The label for NATS clients that give no name. */
export const UNNAMED_CLIENTS = "(no name)";
const OTHERS = "(other)";
/**
 * How many names are listed. The limit bounds the cardinality, because each name is a series in Prometheus.
 */
const NAMES_MAX = 100;

/**
 * Adds up the watchers of each name. Those with the most come first, and the rest share the name `(other)`.
 */
export function topWatchers(entries: Iterable<NamedWatchers>): NamedWatchers[] {
  const counts = new Map<string, number>();
  for (const { name, watchers } of entries)
    if (watchers > 0) counts.set(name, (counts.get(name) ?? 0) + watchers);
  const sorted = Array.from(counts, ([name, watchers]) => ({ name, watchers })).sort(
    (a, b) => b.watchers - a.watchers,
  );
  const top = sorted.filter(({ name }) => name !== OTHERS).slice(0, NAMES_MAX);
  const otherCount = countWatchers(sorted) - countWatchers(top);
  return otherCount === 0 ? top : [...top, { name: OTHERS, watchers: otherCount }];
}

export function countWatchers(entries: readonly NamedWatchers[]): number {
  return entries.reduce((count, { watchers }) => count + watchers, 0);
}
