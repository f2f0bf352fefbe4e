import { invariant } from "@quorate/base";
import type { RaftEffect } from "../src/effect";
import { isAtLeastAsUpToDate } from "../src/log/entry-order";
import type { RaftStart } from "../src/start";
import type { Configuration, Entry, EntryId, HardState, LogIndex, SnapshotHead, Term } from "../src/types";
import { configurationAfter } from "./configuration-data";

export type PersistEffect = Extract<RaftEffect, { kind: "persist" }>;

/**
 * The durable data of a simulated member: only completed writes survive a crash, and corruption may lose some
 * of them too.
 */
export class SimulatedDisk {
  #compacted: SnapshotHead;
  /** Configurations that the state machine has applied, each with the index of its entry. */
  #configurations: { readonly index: LogIndex; readonly configuration: Configuration }[];
  #hardState: HardState = { term: 0 as Term, vote: undefined, commit: 0 as LogIndex };
  /** The entries after `compacted`. */
  #entries: Entry[] = [];
  /** Entries that were written and then lost, until the log is as complete again. */
  #lost: Entry[] = [];
  /** The newest lost entry, if the log is not yet as complete again. */
  #repairUntil: EntryId | undefined;
  /**
   * The entries that the newest truncation removed, and the commit index before it. Cleared once the log
   * starts after them.
   */
  #replaced:
    { readonly entries: readonly Entry[]; readonly from: LogIndex; readonly commit: LogIndex } | undefined;
  /** Counts starts. Stored at each start, as a real store does. */
  incarnation = 0;
  #applied = 0 as LogIndex;
  /** The index of a completely staged snapshot. */
  staged: LogIndex | undefined;

  /**
   * Creates an empty disk.
   *
   * @param initialConfiguration The configuration before the first entry.
   */
  constructor(initialConfiguration: Configuration) {
    const index = 0 as LogIndex;
    this.#compacted = { term: 0 as Term, index, chain: 0, configuration: initialConfiguration };
    this.#configurations = [{ index, configuration: initialConfiguration }];
  }

  /** The applied configuration, or that of `compacted` if the state ends before the start of the log. */
  get configuration(): Configuration {
    return this.#configurations.at(-1)?.configuration ?? this.#compacted.configuration;
  }

  /** The index of the entry that set `configuration`. */
  get configurationIndex(): LogIndex {
    return this.#configurations.at(-1)?.index ?? this.#compacted.index;
  }

  /** The index up to which a restarted member would know that entries are committed. */
  get durableCommit(): LogIndex {
    return Math.max(this.#hardState.commit, this.#compacted.index) as LogIndex;
  }

  /** The applied index that the state machine keeps after a crash. */
  get applied(): LogIndex {
    return this.#applied;
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  get compacted(): SnapshotHead {
    return this.#compacted;
  }

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  get lastIndex(): LogIndex {
    return this.#entries.at(-1)?.index ?? this.#compacted.index;
  }

  /**
   * True if the disk holds an entry with this history, has compacted it, or has lost it but will get it back
   * before it acts on it.
   */
  hasEntry(index: LogIndex, chain: number): boolean {
    const isLost = this.#lost.some((entry) => entry.index === index && entry.chain === chain);
    return (
      isLost || index <= this.#compacted.index || this.#entries[this.#positionOf(index)]?.chain === chain
    );
  }

  /** True if the log has lost entries that it must get back before the member works normally. */
  get hasLostEntries(): boolean {
    return this.#lost.length > 0;
  }

  /**
   * Drops the last `count` entries, as a corrupt write-ahead log would. Term and vote are stored elsewhere
   * and stay.
   *
   * @param noticed True if the next start detects the loss.
   */
  lose(count: number, noticed = true): void {
    const lost = this.#entries.splice(Math.max(this.#entries.length - count, 0));
    if (this.#replaced !== undefined && this.lastIndex < this.#replaced.from - 1) this.#replaced = undefined;
    if (noticed) this.#noticeLost(lost);
  }

  /**
   * Loses the newest write that replaced entries, and everything after it, so the old entries are back.
   *
   * @returns False if no write has replaced entries.
   */
  loseReplacement(): boolean {
    if (this.#replaced === undefined) return false;
    const { from, entries, commit } = this.#replaced;
    this.#replaced = undefined;
    const lost = this.#entries.splice(this.#positionOf(from), Infinity, ...entries);
    this.#hardState = { ...this.#hardState, commit };
    this.#noticeLost(lost);
    return true;
  }

  write(effect: PersistEffect): void {
    if (effect.restart !== undefined) {
      const { snapshot, keepsEntries } = effect.restart;
      this.#replaced = undefined;
      this.#entries = keepsEntries ? this.#entries.slice(this.#positionOf(snapshot.index) + 1) : [];
      this.#compacted = snapshot;
    }
    const from = effect.truncateFrom;
    if (from !== undefined) {
      const entries = this.#entries.splice(this.#positionOf(from));
      this.#replaced = { from, entries, commit: this.#hardState.commit };
    }
    for (const entry of effect.entries) {
      invariant(this.#positionOf(entry.index) === this.#entries.length, "a write continues the log on disk", {
        index: entry.index,
      });
      this.#entries.push(entry);
    }
    if (effect.hardState !== undefined) this.#hardState = effect.hardState;
    if (this.#repairUntil === undefined || !isAtLeastAsUpToDate(this.#last, this.#repairUntil)) return;
    this.#lost = [];
    this.#repairUntil = undefined;
  }

  /** Removes the log up to `upTo`. */
  compact(upTo: LogIndex, configuration: Configuration): void {
    if (upTo <= this.#compacted.index) return; // a newer snapshot has already replaced it
    if (this.#replaced !== undefined && this.#replaced.from <= upTo) this.#replaced = undefined;
    const { term, index, chain } = this.#entries[this.#positionOf(upTo)]!;
    this.#entries = this.#entries.slice(this.#positionOf(upTo) + 1);
    this.#compacted = { term, index, chain, configuration };
  }

  read(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    if (from <= this.#compacted.index) return entries;
    for (const entry of this.#entries.slice(this.#positionOf(from), this.#positionOf(to) + 1)) {
      bytes += entry.data.length;
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(entry);
    }
    return entries;
  }

  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.#applied = entry.index;
      if (entry.type !== "configuration") continue;
      const configuration = configurationAfter(this.configuration, [entry]);
      this.#configurations.push({ index: entry.index, configuration });
    }
  }

  /** Makes the staged snapshot the applied state. */
  install(): void {
    const { index, configuration } = this.#compacted;
    this.#applied = index;
    this.#configurations = [{ index, configuration }];
    this.staged = undefined;
  }

  /**
   * Drops what a crash loses.
   *
   * @param applied The index up to which the state machine keeps its state.
   */
  crash(applied: LogIndex): void {
    // Once the log starts after a staged snapshot, the snapshot is the state, even if the crash came before
    // it was installed.
    if (this.staged === this.#compacted.index) return this.install();
    this.staged = undefined;
    this.#applied = applied;
    const isStateIntact = applied >= this.#compacted.index;
    this.#configurations = this.#configurations.filter(({ index }) => isStateIntact && index <= applied);
  }

  /**
   * Returns the state from which the member starts.
   *
   * @param tailMax The number of newest entries to load at once.
   */
  start(tailMax: number): RaftStart {
    const { term, index, chain } = this.#compacted;
    const termRuns: EntryId[] = [];
    for (const entry of this.#entries) {
      if (termRuns[termRuns.length - 1]?.term !== entry.term)
        termRuns.push({ term: entry.term, index: entry.index });
    }
    return {
      hardState: this.#hardState,
      configuration: this.configuration,
      compacted: { term, index },
      compactedChain: chain,
      termRuns,
      tail: this.#entries.slice(-tailMax),
      applied: this.applied,
      repairUntil: this.#repairUntil,
    };
  }

  get #last(): EntryId {
    const { term, index } = this.#entries.at(-1) ?? this.#compacted;
    return { term, index };
  }

  /**
   * Records lost entries as a real start does. The old entries that are back may have a later term than the
   * lost ones. Then the repair ends with an entry of a still later term.
   */
  #noticeLost(lost: readonly Entry[]): void {
    this.#lost.push(...lost);
    for (const { term, index } of lost) {
      const last = this.#last;
      const next = { term: last.term + 1, index: 0 } as EntryId;
      const until = isAtLeastAsUpToDate(last, { term, index }) ? next : { term, index };
      if (this.#repairUntil === undefined || isAtLeastAsUpToDate(until, this.#repairUntil))
        this.#repairUntil = until;
    }
  }

  #positionOf(index: LogIndex): number {
    return index - this.#compacted.index - 1;
  }
}
