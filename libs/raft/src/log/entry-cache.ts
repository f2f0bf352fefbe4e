import { invariant } from "@quorate/base";
import type { Entry, LogIndex } from "../types";
import { countEntriesThatFit, entrySize } from "./entry-size";

/** The newest entries of the log in memory, without a gap up to the last one. */
export class EntryCache {
  #entries: Entry[] = [];
  /**
   * The number of evicted entries at the front of the array. They are removed in bulk, so eviction is O(1)
   * amortised.
   */
  #head = 0;
  #first: LogIndex;
  #bytes = 0;
  #evictedBytes = 0;
  /** The chain hash at `first - 1`. Unknown after a start that loaded only a part of the log. */
  #chainBefore: number | undefined;

  constructor(first: LogIndex, chainBefore: number | undefined) {
    this.#first = first;
    this.#chainBefore = chainBefore;
  }

  /** The oldest cached index, or the last index + 1 if the cache is empty. */
  get first(): LogIndex {
    return this.#first;
  }

  get last(): LogIndex {
    return (this.#first + this.#entries.length - this.#head - 1) as LogIndex;
  }

  at(index: LogIndex): Entry | undefined {
    return index < this.#first ? undefined : this.#entries[this.#head + index - this.#first];
  }

  /** The chain hash at `index`, known for cached entries and for `first - 1`. */
  chainAt(index: LogIndex): number | undefined {
    return index === this.#first - 1 ? this.#chainBefore : this.at(index)?.chain;
  }

  append(entry: Entry): void {
    invariant(entry.index === this.last + 1, "the log has no gaps", { last: this.last, index: entry.index });
    this.#entries.push(entry);
    this.#bytes += entrySize(entry);
  }

  /**
   * Returns the entries from `from` to `to`, both included. At least one entry, then as many as fit into
   * `bytesMax`.
   */
  slice(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    const start = this.#head + from - this.#first;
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
    const keep = this.#head + Math.max(0, index - this.#first);
    for (let position = keep; position < this.#entries.length; position += 1)
      this.#bytes -= entrySize(this.#entries[position]!);
    this.#entries.length = keep;
    if (index < this.#first) {
      this.#first = index;
      this.#chainBefore = chainBefore;
    }
  }

  /** Removes everything up to `upTo`, whose chain hash is `chain`. The entry need not be cached. */
  compactTo(upTo: LogIndex, chain: number): void {
    if (upTo < this.#first - 1) return; // the cache starts after it
    this.evict(upTo, 0);
    this.#first = (upTo + 1) as LogIndex;
    this.#chainBefore = chain;
  }

  /** Evicts the oldest entries up to `upTo` until at most `bytesMax` bytes remain. */
  evict(upTo: LogIndex, bytesMax: number): void {
    while (this.#bytes > bytesMax && this.#first <= upTo) {
      const oldest = this.#entries[this.#head]!;
      this.#bytes -= entrySize(oldest);
      this.#evictedBytes += entrySize(oldest);
      this.#chainBefore = oldest.chain;
      this.#head += 1;
      this.#first = (this.#first + 1) as LogIndex;
    }
    // Evicted entries keep their memory until they leave the array.
    if (this.#evictedBytes > this.#bytes / 8) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
      this.#evictedBytes = 0;
    }
  }
}
