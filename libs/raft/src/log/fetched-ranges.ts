import type { RaftEffect } from "../effect";
import type { Entry, LogIndex, Term } from "../types";
import { countEntriesThatFit } from "./entry-size";

/**
 * How many responses are kept. A reader uses its response when it arrives and needs at most one older one, so
 * twice the number of readers (followers and the applier) is enough. A dropped response only costs a second
 * fetch.
 */
const RANGES_MAX = 16;

/**
 * Entries read back from the log store because they are no longer cached: for followers that lag far behind,
 * and for the applier after a restart. A reader that finds nothing requests the entries here and tries again
 * after a response has come.
 */
export class FetchedRanges {
  readonly #bytesMax: number;
  #ranges: Entry[][] = [];
  /** Requested ranges (first to last index) that the next `take` turns into fetches. */
  readonly #requested = new Map<LogIndex, LogIndex>();
  readonly #fetching = new Set<LogIndex>();
  /**
   * Fetches that returned nothing. They are repeated only after a tick: otherwise a broken store would cause
   * a busy loop.
   */
  readonly #unreadable = new Set<LogIndex>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  at(index: LogIndex): Entry | undefined {
    return this.#rangeWith(index)?.find((entry) => entry.index === index);
  }

  slice(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] | undefined {
    const range = this.#rangeWith(from);
    if (range === undefined) return undefined;
    const start = from - range[0]!.index;
    const end = Math.min(range.length, start + to - from + 1);
    return range.slice(start, start + countEntriesThatFit(range, start, end, bytesMax));
  }

  request(from: LogIndex, to: LogIndex): void {
    if (!this.#fetching.has(from) && !this.#unreadable.has(from)) this.#requested.set(from, to);
  }

  /** Returns the `fetch` effects of this turn. */
  take(): RaftEffect[] {
    if (this.#requested.size === 0) return [];
    const effects: RaftEffect[] = [];
    for (const [from, to] of this.#requested) {
      this.#fetching.add(from);
      effects.push({ kind: "fetch", from, to, bytesMax: this.#bytesMax });
    }
    this.#requested.clear();
    return effects;
  }

  /**
   * Stores a response. If the log was truncated during the read, the entries may be outdated: all from the
   * first one whose term differs from `termAt` are dropped. (Entries with equal index and term are the same.)
   */
  receive(from: LogIndex, entries: readonly Entry[], termAt: (index: LogIndex) => Term | undefined): void {
    if (!this.#fetching.delete(from)) return;
    const firstInvalid = entries.findIndex(
      (entry, offset) => entry.index !== from + offset || entry.term !== termAt(entry.index),
    );
    const range = firstInvalid === -1 ? [...entries] : entries.slice(0, firstInvalid);
    if (range.length === 0) {
      this.#unreadable.add(from);
      return;
    }
    this.#ranges.push(range);
    if (this.#ranges.length > RANGES_MAX) this.#ranges.shift();
  }

  /** Allows failed fetches to be repeated. It is called once a tick. */
  retry(): void {
    if (this.#unreadable.size > 0) this.#unreadable.clear();
  }

  /** Drops all fetched entries, because nobody needs them any more or because the log changed. */
  clear(): void {
    this.#ranges = [];
    this.#requested.clear();
  }

  #rangeWith(index: LogIndex): Entry[] | undefined {
    return this.#ranges.findLast(
      (range) => range[0]!.index <= index && range[range.length - 1]!.index >= index,
    );
  }
}
