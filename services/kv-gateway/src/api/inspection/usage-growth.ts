import type { Usage, UsageEntry } from "@quorate/inspection";

interface Sample {
  readonly at: number;
  readonly usage: Usage;
}

const KEEP_MS = 3_600_000;
const SPACING_MS = 600_000;
const PREFIXES_MAX = 64;

/** Remembers sizes for an hour, to tell how prefixes have grown. */
export class UsageGrowth {
  /** By prefix, ordered by last use. The oldest sample comes first. */
  readonly #samples = new Map<string, Sample[]>();

  /** @param usage The first page of a prefix. */
  note(usage: Usage, now: number): void {
    const { name } = usage.total;
    const kept = this.#samplesOf(name, now);
    if (now - (kept.at(-1)?.at ?? -Infinity) >= SPACING_MS) kept.push({ at: now, usage });
    this.#samples.delete(name);
    this.#samples.set(name, kept);
    const [oldest] = this.#samples.keys();
    if (this.#samples.size > PREFIXES_MAX) this.#samples.delete(oldest!);
  }

  /** Adds to each entry its growth since the oldest sample that tells its size. */
  withGrowth(usage: Usage, now: number): Usage {
    const samples = [...this.#samples.keys()]
      .filter((prefix) => usage.total.name.startsWith(prefix))
      .flatMap((prefix) => this.#samplesOf(prefix, now))
      .sort((a, b) => a.at - b.at);
    const grown = (entry: UsageEntry): UsageEntry => {
      for (const sample of samples) {
        const before = sizeIn(sample.usage, entry);
        if (before === undefined) continue;
        const seconds = Math.round((now - sample.at) / 1000);
        return {
          ...entry,
          growth: { keys: entry.keys - before.keys, bytes: entry.bytes - before.bytes, seconds },
        };
      }
      return entry;
    };
    return { ...usage, total: grown(usage.total), entries: usage.entries.map(grown) };
  }

  #samplesOf(prefix: string, now: number): Sample[] {
    return (this.#samples.get(prefix) ?? []).filter(({ at }) => now - at <= KEEP_MS);
  }
}

/** Returns the size that `entry` had in an earlier list; `undefined` if the list doesn't tell. */
function sizeIn(
  { total, entries, next }: Usage,
  entry: UsageEntry,
): Pick<UsageEntry, "keys" | "bytes"> | undefined {
  const isSame = ({ name, isPrefix }: UsageEntry): boolean =>
    name === entry.name && isPrefix === entry.isPrefix;
  const same = isSame(total) ? total : entries.find(isSame);
  if (same !== undefined || next !== undefined) return same;
  const isNew = entries.every((other) => !contains(other, entry) && !contains(entry, other));
  return isNew ? { keys: 0, bytes: 0 } : undefined;
}

function contains(outer: UsageEntry, inner: UsageEntry): boolean {
  return outer.isPrefix && inner.name.startsWith(outer.name);
}
