import type { Usage, UsageEntry } from "@quorate/inspection";

interface Sample {
  readonly at: number;
  readonly usage: Usage;
}

const RETENTION_MS = 3_600_000;
const SPACING_MS = 600_000;
const PREFIXES_MAX = 64;

/** Remembers sizes for an hour, to tell how prefixes have grown. */
export class UsageGrowth {
  /**
   * The samples by prefix, with the prefixes ordered by last use. Within a prefix, the oldest sample comes
   * first.
   */
  readonly #samples = new Map<string, Sample[]>();

  /**
   * Records a sample.
   *
   * @param usage The first page of a prefix's usage.
   */
  record(usage: Usage, now: number): void {
    const { name } = usage.total;
    const samples = this.#samplesOf(name, now);
    if (now - (samples.at(-1)?.at ?? -Infinity) >= SPACING_MS) samples.push({ at: now, usage });
    this.#samples.delete(name);
    this.#samples.set(name, samples);
    const [oldest] = this.#samples.keys();
    if (this.#samples.size > PREFIXES_MAX) this.#samples.delete(oldest!);
  }

  /** Adds to each entry its growth since the oldest sample that includes its size. */
  withGrowth(usage: Usage, now: number): Usage {
    const samples = [...this.#samples.keys()]
      .filter((prefix) => usage.total.name.startsWith(prefix))
      .flatMap((prefix) => this.#samplesOf(prefix, now))
      .sort((a, b) => a.at - b.at);
    const addGrowth = (entry: UsageEntry): UsageEntry => {
      for (const sample of samples) {
        const before = findEarlierSize(sample.usage, entry);
        if (before === undefined) continue;
        const seconds = Math.round((now - sample.at) / 1000);
        return {
          ...entry,
          growth: { keys: entry.keys - before.keys, bytes: entry.bytes - before.bytes, seconds },
        };
      }
      return entry;
    };
    return { ...usage, total: addGrowth(usage.total), entries: usage.entries.map(addGrowth) };
  }

  #samplesOf(prefix: string, now: number): Sample[] {
    return (this.#samples.get(prefix) ?? []).filter(({ at }) => now - at <= RETENTION_MS);
  }
}

/** Returns the size that `entry` had in an earlier list; `undefined` if the list doesn't tell. */
function findEarlierSize(
  { total, entries, next }: Usage,
  entry: UsageEntry,
): Pick<UsageEntry, "keys" | "bytes"> | undefined {
  const isSame = ({ name, isPrefix }: UsageEntry): boolean =>
    name === entry.name && isPrefix === entry.isPrefix;
  const match = isSame(total) ? total : entries.find(isSame);
  if (match !== undefined || next !== undefined) return match;
  const isNew = entries.every((other) => !contains(other, entry) && !contains(entry, other));
  return isNew ? { keys: 0, bytes: 0 } : undefined;
}

function contains(outer: UsageEntry, inner: UsageEntry): boolean {
  return outer.isPrefix && inner.name.startsWith(outer.name);
}
