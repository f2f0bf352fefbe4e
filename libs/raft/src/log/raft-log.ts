import { invariant } from "@quorate/base";
import { ConfigurationEntries } from "../configuration/configuration-entries";
import type { RaftEffect } from "../effect";
import type { Persistence } from "../persistence";
import type { RaftStart } from "../start";
import type { Entry, EntryId, LogIndex, SnapshotHead, Term } from "../types";
import { EntryCache } from "./entry-cache";
import { isAtLeastAsUpToDate } from "./entry-order";
import { entrySize } from "./entry-size";
import { FetchedRanges } from "./fetched-ranges";
import { LogSizes } from "./log-sizes";
import { TermRuns } from "./term-runs";

export interface RaftLogOptions {
  /** The size limit of the in-memory entry cache. */
  readonly cacheBytesMax: number;
  /** Entries that are not applied yet may exceed `cacheBytesMax` by this many bytes. */
  readonly unappliedBytesMax?: number;
  /** The most bytes that one fetch reads from the log store. */
  readonly fetchBytesMax: number;
}

/**
 * The log as the core sees it. The terms of all entries are known. Entries are in memory from `cache.first`
 * on; older ones must be fetched. Invariants: compacted <= commit <= last, durable <= last, and no committed
 * entry is truncated.
 */
export class RaftLog {
  readonly #options: RaftLogOptions;
  readonly #persistence: Persistence;
  readonly #sizes = new LogSizes();
  #lastCompactedEntry: EntryId;
  #compactedChainHash: number;
  #termRuns: TermRuns;
  #cache: EntryCache;
  readonly #fetchedRanges: FetchedRanges;
  readonly #configurationEntries: ConfigurationEntries;
  #commitIndex: LogIndex;

  constructor(
    options: RaftLogOptions,
    start: RaftStart,
    dependencies: { readonly persistence: Persistence },
  ) {
    this.#options = options;
    this.#persistence = dependencies.persistence;
    this.#lastCompactedEntry = start.compacted;
    this.#compactedChainHash = start.compactedChain;
    this.#termRuns = new TermRuns(start.compacted, start.termRuns);
    this.#fetchedRanges = new FetchedRanges(options.fetchBytesMax);
    const firstCachedIndex = start.tail[0]?.index ?? ((start.compacted.index + 1) as LogIndex);
    invariant(firstCachedIndex > start.compacted.index, "the log begins after the compacted entry", {
      first: firstCachedIndex,
    });
    invariant(start.tail.length > 0 || start.termRuns.length === 0, "a log that is not empty has a tail");
    this.#cache = new EntryCache(
      firstCachedIndex,
      firstCachedIndex === start.compacted.index + 1 ? start.compactedChain : undefined,
    );
    for (const entry of start.tail) {
      this.#cache.append(entry);
      this.#sizes.append(entry);
      invariant(entry.term === this.#termRuns.termAt(entry.index), "the tail agrees with the term runs", {
        ...idOf(entry),
      });
    }
    const commit = Math.max(start.hardState.commit, start.compacted.index) as LogIndex;
    // Normally `applied` proves that the entries up to it are committed. That is not so if the log has lost
    // its newest writes. A lost write may have overwritten entries, and then the old entries are back, while
    // the state machine has applied the newer ones. So in that case only the log's own stored commit index
    // counts.
    const hasLostEntries = start.repairUntil !== undefined;
    this.#commitIndex = (
      hasLostEntries ? Math.min(commit, this.lastIndex) : Math.max(commit, start.applied)
    ) as LogIndex;
    this.#configurationEntries = new ConfigurationEntries(start.tail, start.applied, this.#commitIndex);
    invariant(this.#commitIndex <= this.lastIndex, "only entries in the log are committed", {
      commit: this.#commitIndex,
      last: this.lastIndex,
    });
  }

  get lastIndex(): LogIndex {
    return this.#cache.last;
  }

  get lastTerm(): Term {
    return this.#termRuns.termAt(this.#cache.last);
  }

  get lastId(): EntryId {
    return { term: this.lastTerm, index: this.lastIndex };
  }

  /** The chain hash at the last entry. Always known: the last entry is cached unless the log is empty. */
  get lastChain(): number {
    const chain = this.#cache.chainAt(this.#cache.last);
    invariant(chain !== undefined, "the chain hash at the end of the log is known");
    return chain;
  }

  get compacted(): EntryId {
    return this.#lastCompactedEntry;
  }

  get commit(): LogIndex {
    return this.#commitIndex;
  }

  /**
   * The commit index that is reported to other members and used for applying. It passes a configuration entry
   * only when the commit of that entry is on disk. Once a member acts on a membership change, the old voters
   * may be gone. If the member then forgot the commit in a crash, it would still need their votes. Ordinary
   * entries need no such care, because they remove no member.
   */
  get settledCommit(): LogIndex {
    const firstUnsettledIndex = this.#persistence.firstUnsettled;
    if (firstUnsettledIndex === undefined) return this.#commitIndex;
    // Meanwhile the log may have been reset to a snapshot that contains the configuration change.
    return Math.max(
      this.#lastCompactedEntry.index,
      Math.min(this.#commitIndex, firstUnsettledIndex - 1),
    ) as LogIndex;
  }

  get settledCommitId(): EntryId {
    const index = this.settledCommit;
    return { term: this.termAt(index), index };
  }

  get durable(): LogIndex {
    return this.#persistence.durable;
  }

  /**
   * Returns the term of the entry at `index`.
   *
   * @param index From `compacted.index` to `lastIndex`.
   */
  termAt(index: LogIndex): Term {
    invariant(index <= this.lastIndex, "the term of an index is known only within the log", { index });
    return this.#termRuns.termAt(index);
  }

  contains(id: EntryId): boolean {
    return (
      id.index >= this.#lastCompactedEntry.index &&
      id.index <= this.lastIndex &&
      this.#termRuns.termAt(id.index) === id.term
    );
  }

  /** The chain hash at `index`, or `undefined` if the entry is not in memory. */
  chainAt(index: LogIndex): number | undefined {
    if (index === this.#lastCompactedEntry.index) return this.#compactedChainHash;
    return this.#cache.chainAt(index) ?? this.#fetchedRanges.at(index)?.chain;
  }

  /** True if a log that ends with `last` is at least as up-to-date as this one (thesis §3.6.1). */
  isUpToDate(last: EntryId): boolean {
    return isAtLeastAsUpToDate(last, this.lastId);
  }

  /** Returns the last entry at or before `index` whose term is at most `term`. */
  lastWithTermAtMost(index: LogIndex, term: Term): EntryId {
    const clampedIndex = Math.max(
      Math.min(index, this.lastIndex),
      this.#lastCompactedEntry.index,
    ) as LogIndex;
    return this.#termRuns.lastWithTermAtMost(clampedIndex, term);
  }

  /** True if a configuration entry up to `index` isn't applied yet. */
  isConfigurationUnapplied(index: LogIndex): boolean {
    return this.#configurationEntries.isUnappliedUpTo(index);
  }

  /** True if a configuration entry follows the commit index. */
  get hasUncommittedConfiguration(): boolean {
    return this.#configurationEntries.firstBetween(this.#commitIndex, this.lastIndex) !== undefined;
  }

  /** Records that everything up to `index` is applied. */
  applied(index: LogIndex): void {
    this.#configurationEntries.applied(index);
  }

  append(entry: Entry): void {
    this.#cache.append(entry);
    this.#configurationEntries.appended(entry);
    this.#termRuns.extend(entry);
    this.#sizes.append(entry);
    this.#persistence.append(entry);
  }

  /**
   * Removes the entries from `index` on.
   *
   * @param chainBefore The chain hash at `index - 1`.
   */
  truncateFrom(index: LogIndex, chainBefore: number): void {
    invariant(index > this.#commitIndex, "a committed entry is never truncated", {
      index,
      commit: this.#commitIndex,
    });
    this.#cache.truncateFrom(index, chainBefore);
    this.#termRuns.truncateFrom(index);
    this.#sizes.truncateFrom(index);
    this.#configurationEntries.truncatedFrom(index);
    this.#fetchedRanges.clear();
    this.#persistence.truncateFrom(index);
  }

  /** Records that the log store has removed everything up to `lastRemoved`. */
  compactTo(lastRemoved: EntryId, chain: number): void {
    // The log already starts after this entry, because a newer snapshot has replaced it.
    if (lastRemoved.index <= this.#lastCompactedEntry.index) return;
    invariant(lastRemoved.index <= this.#commitIndex, "only committed entries are removed", {
      ...lastRemoved,
    });
    invariant(this.termAt(lastRemoved.index) === lastRemoved.term, "removed entries are those in the log", {
      ...lastRemoved,
    });
    this.#termRuns.compactTo(lastRemoved.index);
    this.#cache.compactTo(lastRemoved.index, chain);
    this.#sizes.compactTo(lastRemoved.index);
    this.#lastCompactedEntry = { term: lastRemoved.term, index: lastRemoved.index };
    this.#compactedChainHash = chain;
  }

  /**
   * Resets the log to start after a snapshot. All entries are dropped: the snapshot contains them, or they
   * conflict with it.
   */
  restart({ term, index, chain }: SnapshotHead): void {
    invariant(index > this.#commitIndex, "a snapshot restarts the log only beyond the commit index", {
      index,
    });
    this.#lastCompactedEntry = { term, index };
    this.#compactedChainHash = chain;
    this.#termRuns = new TermRuns(this.#lastCompactedEntry, []);
    this.#cache = new EntryCache((index + 1) as LogIndex, chain);
    this.#sizes.compactTo(Infinity as LogIndex);
    this.#configurationEntries.restartedAfter(index);
    this.#fetchedRanges.clear();
    this.#commitIndex = index;
  }

  /**
   * Returns the first index of the longest log suffix that has at most `bytesMax` bytes, as far as sizes are
   * known.
   */
  firstWithin(bytesMax: number): LogIndex {
    return this.#sizes.firstWithin(bytesMax);
  }

  commitTo(index: LogIndex): void {
    invariant(index >= this.#commitIndex, "the commit index never moves back", {
      from: this.#commitIndex,
      to: index,
    });
    invariant(index <= this.lastIndex, "only entries in the log are committed", {
      to: index,
      last: this.lastIndex,
    });
    const configurationIndex = this.#configurationEntries.firstBetween(this.#commitIndex, index);
    if (configurationIndex !== undefined) this.#persistence.persistCommit(configurationIndex);
    this.#commitIndex = index;
  }

  /**
   * Returns the entries from `from` to `to` (included), up to `bytesMax` but at least one. If they are not in
   * memory, returns `undefined` and requests them from the log store.
   */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] | undefined {
    if (from >= this.#cache.first) return this.#cache.slice(from, to, bytesMax);
    const fetched = this.#fetchedRanges.slice(from, to, bytesMax);
    if (fetched === undefined) this.request(from);
    return fetched;
  }

  /** Asks the log store for the entries from `from` up to the first cached entry. */
  request(from: LogIndex): void {
    this.#fetchedRanges.request(from, Math.max(from, this.#cache.first - 1) as LogIndex);
  }

  fetched(from: LogIndex, entries: readonly Entry[]): void {
    this.#fetchedRanges.receive(from, entries, (index) =>
      index >= this.#lastCompactedEntry.index && index <= this.lastIndex
        ? this.#termRuns.termAt(index)
        : undefined,
    );
  }

  takeFetches(): RaftEffect[] {
    return this.#fetchedRanges.takeFetchEffects();
  }

  /** Allows failed fetches to be repeated. */
  retryFetches(): void {
    this.#fetchedRanges.allowRetries();
  }

  /** Drops fetched entries, because no follower needs them any more. */
  forgetFetched(): void {
    this.#fetchedRanges.clear();
  }

  /**
   * Returns the total size of the cached entries between `after` (exclusive) and `to` (inclusive).
   * Uncommitted entries are always cached, unless they were not loaded at startup.
   */
  bytesBetween(after: LogIndex, to: LogIndex): number {
    let bytes = 0;
    for (let index = Math.max(after + 1, this.#cache.first); index <= to; index += 1)
      bytes += entrySize(this.#cache.at(index as LogIndex)!);
    return bytes;
  }

  /**
   * Evicts the oldest cached entries that are durable and applied. If the applier lags far behind, committed
   * but unapplied entries are evicted too, and the applier must fetch them from the log store.
   */
  evict(applied: LogIndex): void {
    const { cacheBytesMax, unappliedBytesMax = Infinity } = this.#options;
    this.#cache.evict(Math.min(applied, this.durable) as LogIndex, cacheBytesMax);
    this.#cache.evict(
      Math.min(this.#commitIndex, this.durable) as LogIndex,
      cacheBytesMax + unappliedBytesMax,
    );
  }
}

function idOf(entry: Entry): EntryId {
  return { term: entry.term, index: entry.index };
}
