import { invariant } from "@quorate/base";
import type { Entry, LogIndex } from "../types";
import { countEntriesThatFit, entrySize } from "./entry-size";

/** An in-memory cache of the newest log entries. It has no gaps, and ends with the last entry of the log. */
export class EntryCache {
  #entries: Entry[] = [];
  /**
   * The number of evicted entries at the front of the array. They are removed in bulk, so eviction is O(1)
   * amortised.
   */
  #evictedCount = 0;
  #firstIndex: LogIndex;
  #cachedBytes = 0;
  #evictedBytes = 0;
  /**
   * The chain hash (the running hash over the log) of the entry before the first cached one. It is unknown if
   * only a part of the log was loaded at startup.
   */
  #chainHashBeforeFirst: number | undefined;

  constructor(first: LogIndex, chainBefore: number | undefined) {
    this.#firstIndex = first;
    this.#chainHashBeforeFirst = chainBefore;
  }

  /** The oldest cached index, or the last index + 1 if the cache is empty. */
  get first(): LogIndex {
    return this.#firstIndex;
  }

  get last(): LogIndex {
    return (this.#firstIndex + this.#entries.length - this.#evictedCount - 1) as LogIndex;
  }

  at(index: LogIndex): Entry | undefined {
    return index < this.#firstIndex
      ? undefined
      : this.#entries[this.#evictedCount + index - this.#firstIndex];
  }

  /** The chain hash at `index`, known for cached entries and for `first - 1`. */
  chainAt(index: LogIndex): number | undefined {
    return index === this.#firstIndex - 1 ? this.#chainHashBeforeFirst : this.at(index)?.chain;
  }

  append(entry: Entry): void {
    invariant(entry.index === this.last + 1, "the log has no gaps", { last: this.last, index: entry.index });
    this.#entries.push(entry);
    this.#cachedBytes += entrySize(entry);
  }

  /**
   * Returns the entries from `from` to `to`, both included. At least one entry, then as many as fit into
   * `bytesMax`.
   */
  slice(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    const start = this.#evictedCount + from - this.#firstIndex;
    return this.#entries.slice(
      start,
      start + countEntriesThatFit(this.#entries, start, start + to - from + 1, bytesMax),
    );
  }

  /**
   * Removes everything from `index` on. If `index` is below the cache, the cache restarts empty after an
   * entry with chain hash `chainBefore`.
   */
  truncateFrom(index: LogIndex, chainBefore: number): void {
    const keptLength = this.#evictedCount + Math.max(0, index - this.#firstIndex);
    for (let position = keptLength; position < this.#entries.length; position += 1)
      this.#cachedBytes -= entrySize(this.#entries[position]!);
    this.#entries.length = keptLength;
    if (index < this.#firstIndex) {
      this.#firstIndex = index;
      this.#chainHashBeforeFirst = chainBefore;
    }
  }

  /** Removes everything up to `upTo`, whose chain hash is `chainHash`. The entry need not be cached. */
  compactTo(upTo: LogIndex, chainHash: number): void {
    if (upTo < this.#firstIndex - 1) return; // the cache starts after it
    this.evict(upTo, 0);
    this.#firstIndex = (upTo + 1) as LogIndex;
    this.#chainHashBeforeFirst = chainHash;
  }

  /** Evicts the oldest entries up to `upTo` until at most `bytesMax` bytes remain. */
  evict(upTo: LogIndex, bytesMax: number): void {
    while (this.#cachedBytes > bytesMax && this.#firstIndex <= upTo) {
      const oldest = this.#entries[this.#evictedCount]!;
      this.#cachedBytes -= entrySize(oldest);
      this.#evictedBytes += entrySize(oldest);
      this.#chainHashBeforeFirst = oldest.chain;
      this.#evictedCount += 1;
      this.#firstIndex = (this.#firstIndex + 1) as LogIndex;
    }
    // Evicted entries keep their memory until they leave the array.
    if (this.#evictedBytes > this.#cachedBytes / 8) {
      this.#entries = this.#entries.slice(this.#evictedCount);
      this.#evictedCount = 0;
      this.#evictedBytes = 0;
    }
  }
}
