import type { Usage, UsageEntry } from "@quorate/inspection";

interface UsageSample {
  readonly sampledAt: number;
  readonly usage: Usage;
}

const SAMPLE_RETENTION_MS = 3_600_000;
const SAMPLE_SPACING_MS = 600_000;
const TRACKED_PREFIXES_MAX = 64;

/** Remembers sizes for an hour, to tell how prefixes have grown. */
export class UsageGrowth {
  /**
   * The samples by prefix, with the prefixes ordered by last use. Within a prefix, the oldest sample comes
   * first.
   */
  readonly #samples = new Map<string, UsageSample[]>();

  /**
   * Records a sample.
   *
   * @param usage The first page of a prefix's usage.
   */
  record(usage: Usage, now: number): void {
    const { name } = usage.total;
    const samples = this.#unexpiredSamples(name, now);
    if (now - (samples.at(-1)?.sampledAt ?? -Infinity) >= SAMPLE_SPACING_MS)
      samples.push({ sampledAt: now, usage });
    this.#samples.delete(name);
    this.#samples.set(name, samples);
    const [leastRecentlyUsedPrefix] = this.#samples.keys();
    if (this.#samples.size > TRACKED_PREFIXES_MAX) this.#samples.delete(leastRecentlyUsedPrefix!);
  }

  /**
   * Adds a `growth` field to each key or prefix in `usage`. The growth is measured against the oldest sample
   * from which its earlier size is known.
   */
  withGrowth(usage: Usage, now: number): Usage {
    const samples = [...this.#samples.keys()]
      .filter((prefix) => usage.total.name.startsWith(prefix))
      .flatMap((prefix) => this.#unexpiredSamples(prefix, now))
      .sort((a, b) => a.sampledAt - b.sampledAt);
    const addGrowth = (entry: UsageEntry): UsageEntry => {
      for (const sample of samples) {
        const earlierSize = findEarlierSize(sample.usage, entry);
        if (earlierSize === undefined) continue;
        const seconds = Math.round((now - sample.sampledAt) / 1000);
        return {
          ...entry,
          growth: { keys: entry.keys - earlierSize.keys, bytes: entry.bytes - earlierSize.bytes, seconds },
        };
      }
      return entry;
    };
    return { ...usage, total: addGrowth(usage.total), entries: usage.entries.map(addGrowth) };
  }

  #unexpiredSamples(prefix: string, now: number): UsageSample[] {
    return (this.#samples.get(prefix) ?? []).filter(
      ({ sampledAt }) => now - sampledAt <= SAMPLE_RETENTION_MS,
    );
  }
}

/**
 * Returns the size that the key or prefix `entry` had in an earlier usage sample, or `undefined` if that
 * sample doesn't show it.
 */
function findEarlierSize(
  { total, entries, next: nextPageStart }: Usage,
  entry: UsageEntry,
): Pick<UsageEntry, "keys" | "bytes"> | undefined {
  const isSame = ({ name, isPrefix }: UsageEntry): boolean =>
    name === entry.name && isPrefix === entry.isPrefix;
  const match = isSame(total) ? total : entries.find(isSame);
  if (match !== undefined || nextPageStart !== undefined) return match;
  const didNotExistInSample = entries.every((other) => !contains(other, entry) && !contains(entry, other));
  return didNotExistInSample ? { keys: 0, bytes: 0 } : undefined;
}

function contains(outer: UsageEntry, inner: UsageEntry): boolean {
  return outer.isPrefix && inner.name.startsWith(outer.name);
}
