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
  readonly cacheBytesMax: number;
  /** Entries that wait for the applier may exceed the cache by this much. */
  readonly unappliedBytesMax?: number;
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
  #compacted: EntryId;
  #compactedChain: number;
  #termRuns: TermRuns;
  #cache: EntryCache;
  readonly #fetched: FetchedRanges;
  readonly #configurationEntries: ConfigurationEntries;
  #commit: LogIndex;

  constructor(
    options: RaftLogOptions,
    start: RaftStart,
    dependencies: { readonly persistence: Persistence },
  ) {
    this.#options = options;
    this.#persistence = dependencies.persistence;
    this.#compacted = start.compacted;
    this.#compactedChain = start.compactedChain;
    this.#termRuns = new TermRuns(start.compacted, start.termRuns);
    this.#fetched = new FetchedRanges(options.fetchBytesMax);
    const first = start.tail[0]?.index ?? ((start.compacted.index + 1) as LogIndex);
    invariant(first > start.compacted.index, "the log begins after the compacted entry", { first });
    invariant(start.tail.length > 0 || start.termRuns.length === 0, "a log that is not empty has a tail");
    this.#cache = new EntryCache(
      first,
      first === start.compacted.index + 1 ? start.compactedChain : undefined,
    );
    for (const entry of start.tail) {
      this.#cache.append(entry);
      this.#sizes.append(entry);
      invariant(entry.term === this.#termRuns.termAt(entry.index), "the tail agrees with the term runs", {
        ...idOf(entry),
      });
    }
    const commit = Math.max(start.hardState.commit, start.compacted.index) as LogIndex;
    // A log that lost its newest writes is an older log, and the stored commit index belongs to that older
    // log. The state is newer. If a lost write had replaced entries, the replaced entries are back, at
    // indexes where the state has applied others. So `applied` does not prove them committed.
    const hasLostEntries = start.repairUntil !== undefined;
    this.#commit = (
      hasLostEntries ? Math.min(commit, this.lastIndex) : Math.max(commit, start.applied)
    ) as LogIndex;
    this.#configurationEntries = new ConfigurationEntries(start.tail, start.applied, this.#commit);
    invariant(this.#commit <= this.lastIndex, "only entries in the log are committed", {
      commit: this.#commit,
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
    return this.#compacted;
  }

  get commit(): LogIndex {
    return this.#commit;
  }

  /**
   * The commit index as told to other members and used for applying. It stops before a configuration entry
   * whose commit isn't durable yet. Once a member acts on such a change, the voters that decided on it may be
   * gone. A member that forgets the commit in a crash would still need their votes. Ordinary entries need no
   * such care, because they remove no member.
   */
  get settledCommit(): LogIndex {
    const first = this.#persistence.firstUnsettled;
    if (first === undefined) return this.#commit;
    // The log may have restarted meanwhile, after a snapshot that contains the change.
    return Math.max(this.#compacted.index, Math.min(this.#commit, first - 1)) as LogIndex;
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
      id.index >= this.#compacted.index &&
      id.index <= this.lastIndex &&
      this.#termRuns.termAt(id.index) === id.term
    );
  }

  /** The chain hash at `index`, or `undefined` if the entry is not in memory. */
  chainAt(index: LogIndex): number | undefined {
    if (index === this.#compacted.index) return this.#compactedChain;
    return this.#cache.chainAt(index) ?? this.#fetched.at(index)?.chain;
  }

  /** True if a log that ends with `last` is at least as up-to-date as this one (thesis §3.6.1). */
  isUpToDate(last: EntryId): boolean {
    return isAtLeastAsUpToDate(last, this.lastId);
  }

  /** Returns the last entry at or before `index` whose term is at most `term`. */
  lastWithTermAtMost(index: LogIndex, term: Term): EntryId {
    const bounded = Math.max(Math.min(index, this.lastIndex), this.#compacted.index) as LogIndex;
    return this.#termRuns.lastWithTermAtMost(bounded, term);
  }

  /** True if a configuration entry up to `index` isn't applied yet. */
  isConfigurationUnapplied(index: LogIndex): boolean {
    return this.#configurationEntries.isUnappliedUpTo(index);
  }

  /** True if a configuration entry follows the commit index. */
  get hasUncommittedConfiguration(): boolean {
    return this.#configurationEntries.firstBetween(this.#commit, this.lastIndex) !== undefined;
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
    invariant(index > this.#commit, "a committed entry is never truncated", { index, commit: this.#commit });
    this.#cache.truncateFrom(index, chainBefore);
    this.#termRuns.truncateFrom(index);
    this.#sizes.truncateFrom(index);
    this.#configurationEntries.truncatedFrom(index);
    this.#fetched.clear();
    this.#persistence.truncateFrom(index);
  }

  /** Records that the log store has removed everything up to `lastRemoved`. */
  compactTo(lastRemoved: EntryId, chain: number): void {
    if (lastRemoved.index <= this.#compacted.index) return; // a newer snapshot has already replaced it
    invariant(lastRemoved.index <= this.#commit, "only committed entries are removed", { ...lastRemoved });
    invariant(this.termAt(lastRemoved.index) === lastRemoved.term, "removed entries are those in the log", {
      ...lastRemoved,
    });
    this.#termRuns.compactTo(lastRemoved.index);
    this.#cache.compactTo(lastRemoved.index, chain);
    this.#sizes.compactTo(lastRemoved.index);
    this.#compacted = { term: lastRemoved.term, index: lastRemoved.index };
    this.#compactedChain = chain;
  }

  /**
   * Restarts the log after a snapshot. All entries go: the snapshot contains them, or they conflict with it.
   */
  restart({ term, index, chain }: SnapshotHead): void {
    invariant(index > this.#commit, "a snapshot restarts the log only beyond the commit index", { index });
    this.#compacted = { term, index };
    this.#compactedChain = chain;
    this.#termRuns = new TermRuns(this.#compacted, []);
    this.#cache = new EntryCache((index + 1) as LogIndex, chain);
    this.#sizes.compactTo(Infinity as LogIndex);
    this.#configurationEntries.restartedAfter(index);
    this.#fetched.clear();
    this.#commit = index;
  }

  /** The lowest index from which on the log has at most `bytesMax` bytes, as far as sizes are known. */
  firstWithin(bytesMax: number): LogIndex {
    return this.#sizes.firstWithin(bytesMax);
  }

  commitTo(index: LogIndex): void {
    invariant(index >= this.#commit, "the commit index never moves back", { from: this.#commit, to: index });
    invariant(index <= this.lastIndex, "only entries in the log are committed", {
      to: index,
      last: this.lastIndex,
    });
    const change = this.#configurationEntries.firstBetween(this.#commit, index);
    if (change !== undefined) this.#persistence.persistCommit(change);
    this.#commit = index;
  }

  /**
   * Returns the entries from `from` to `to` (included), up to `bytesMax` but at least one. If they are not in
   * memory, returns `undefined` and requests them from the log store.
   */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] | undefined {
    if (from >= this.#cache.first) return this.#cache.slice(from, to, bytesMax);
    const fetched = this.#fetched.slice(from, to, bytesMax);
    if (fetched === undefined) this.request(from);
    return fetched;
  }

  /** Requests the entries below the cache from the log store, from `from` on. */
  request(from: LogIndex): void {
    this.#fetched.request(from, Math.max(from, this.#cache.first - 1) as LogIndex);
  }

  fetched(from: LogIndex, entries: readonly Entry[]): void {
    this.#fetched.receive(from, entries, (index) =>
      index >= this.#compacted.index && index <= this.lastIndex ? this.#termRuns.termAt(index) : undefined,
    );
  }

  takeFetches(): RaftEffect[] {
    return this.#fetched.take();
  }

  /** Allows failed fetches to be repeated. */
  retryFetches(): void {
    this.#fetched.retry();
  }

  /** Drops fetched entries, because no follower needs them any more. */
  forgetFetched(): void {
    this.#fetched.clear();
  }

  /**
   * The size of the entries after `after` up to `to` that are in memory. Uncommitted entries always are,
   * except some that a start did not load.
   */
  bytesBetween(after: LogIndex, to: LogIndex): number {
    let bytes = 0;
    for (let index = Math.max(after + 1, this.#cache.first); index <= to; index += 1)
      bytes += entrySize(this.#cache.at(index as LogIndex)!);
    return bytes;
  }

  /**
   * Evicts the oldest entries in memory that are durable and applied. An applier that lags far must fetch
   * committed ones, too.
   */
  evict(applied: LogIndex): void {
    const { cacheBytesMax, unappliedBytesMax = Infinity } = this.#options;
    this.#cache.evict(Math.min(applied, this.durable) as LogIndex, cacheBytesMax);
    this.#cache.evict(Math.min(this.#commit, this.durable) as LogIndex, cacheBytesMax + unappliedBytesMax);
  }
}

function idOf(entry: Entry): EntryId {
  return { term: entry.term, index: entry.index };
}
