import type { RaftEffect } from "../effect";
import type { Entry, LogIndex, Term } from "../types";
import { countEntriesThatFit } from "./entry-size";

/**
 * The maximum number of fetched ranges that are cached. Their readers are the applier and the replication to
 * each follower. A reader needs at most two ranges: the newest and one older range. Dropping a range that is
 * still needed only costs a second fetch.
 */
const CACHED_RANGES_MAX = 16;

/**
 * Entries read back from the log store because they are no longer cached: for followers that lag far behind,
 * and for the applier after a restart. A reader that finds nothing requests the entries here and tries again
 * after a response has come.
 */
export class FetchedRanges {
  readonly #fetchBytesMax: number;
  #ranges: Entry[][] = [];
  /** Requested ranges (first to last index) that the next `takeFetchEffects` turns into fetches. */
  readonly #requestedRanges = new Map<LogIndex, LogIndex>();
  /** The first index of each fetch that has no response yet. */
  readonly #fetchesInFlight = new Set<LogIndex>();
  /**
   * The first indexes of fetches that returned no entries. These fetches are retried only after a tick:
   * otherwise a broken log store would cause a busy loop.
   */
  readonly #failedFetches = new Set<LogIndex>();

  constructor(bytesMax: number) {
    this.#fetchBytesMax = bytesMax;
  }

  at(index: LogIndex): Entry | undefined {
    return this.#findRangeContaining(index)?.find((entry) => entry.index === index);
  }

  slice(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] | undefined {
    const range = this.#findRangeContaining(from);
    if (range === undefined) return undefined;
    const start = from - range[0]!.index;
    const end = Math.min(range.length, start + to - from + 1);
    return range.slice(start, start + countEntriesThatFit(range, start, end, bytesMax));
  }

  request(from: LogIndex, to: LogIndex): void {
    if (!this.#fetchesInFlight.has(from) && !this.#failedFetches.has(from))
      this.#requestedRanges.set(from, to);
  }

  /** Returns the `fetch` effects of this turn. */
  takeFetchEffects(): RaftEffect[] {
    if (this.#requestedRanges.size === 0) return [];
    const effects: RaftEffect[] = [];
    for (const [from, to] of this.#requestedRanges) {
      this.#fetchesInFlight.add(from);
      effects.push({ kind: "fetch", from, to, bytesMax: this.#fetchBytesMax });
    }
    this.#requestedRanges.clear();
    return effects;
  }

  /**
   * Stores the entries that a fetch has returned. If the log was truncated during the read, some may be
   * outdated. So the first entry whose term differs from `termAt` is dropped, with all entries after it.
   * (Entries with equal index and term are identical.)
   */
  receive(from: LogIndex, entries: readonly Entry[], termAt: (index: LogIndex) => Term | undefined): void {
    if (!this.#fetchesInFlight.delete(from)) return;
    const firstInvalid = entries.findIndex(
      (entry, offset) => entry.index !== from + offset || entry.term !== termAt(entry.index),
    );
    const range = firstInvalid === -1 ? [...entries] : entries.slice(0, firstInvalid);
    if (range.length === 0) {
      this.#failedFetches.add(from);
      return;
    }
    this.#ranges.push(range);
    if (this.#ranges.length > CACHED_RANGES_MAX) this.#ranges.shift();
  }

  /** Allows failed fetches to be repeated. It is called once a tick. */
  allowRetries(): void {
    if (this.#failedFetches.size > 0) this.#failedFetches.clear();
  }

  /** Drops all fetched entries, because nobody needs them any more or because the log changed. */
  clear(): void {
    this.#ranges = [];
    this.#requestedRanges.clear();
  }

  #findRangeContaining(index: LogIndex): Entry[] | undefined {
    return this.#ranges.findLast(
      (range) => range[0]!.index <= index && range[range.length - 1]!.index >= index,
    );
  }
}
