import { Deque, invariant } from "@quorate/base";
import type { LogRestart, RaftEffect } from "./effect";
import type { Entry, HardState, LogIndex } from "./types";

interface OutstandingWrite {
  readonly id: number;
  /**
   * The last log index that this write makes durable, or 0 if it makes no entry durable. A later truncation
   * of the log lowers it.
   */
  validTo: LogIndex;
}

/**
 * Tracks which changes are durable. The changes of one turn are collected in a draft and leave as one
 * `persist`. Several writes may be outstanding; they complete in order.
 *
 * The append ABA problem: entry 5 of term 2 is being written when it is truncated and replaced by one of term 3.
 * When the first write completes, memory holds another entry 5 (or even the same one again, if a third leader
 * put it back), but the disk is about to lose it. So a truncation lowers the index that each earlier write
 * will make durable. Durability is never judged by comparing terms.
 */
export class Persistence {
  #lastIssuedWriteId = 0;
  #persistedWriteId = 0;
  #durableIndex: LogIndex;
  readonly #outstandingWrites = new Deque<OutstandingWrite>();

  /** The `#draft` fields collect the changes of this turn for the next write. */
  #draftEntries: Entry[] = [];
  #draftTruncateFrom: LogIndex | undefined;
  #draftHasHardState = false;
  #draftRestart: LogRestart | undefined;
  /**
   * The index of the last entry that was issued to the disk, lowered by a truncation that is still pending.
   */
  #lastIssuedIndex: LogIndex;
  /** The commit index in the newest write. */
  #lastIssuedCommit: LogIndex;
  /** The write that contains the current term and vote. */
  #hardStateWriteId = 0;
  /** Configuration entries whose commit isn't durable yet, each with the write that makes it durable. */
  readonly #unsyncedConfigurationCommits = new Deque<{
    readonly first: LogIndex;
    readonly writeId: number;
  }>();

  constructor(lastIndex: LogIndex, hardState: HardState) {
    this.#durableIndex = lastIndex;
    this.#lastIssuedIndex = lastIndex;
    this.#lastIssuedCommit = hardState.commit;
  }

  /** The index up to which the log is on disk. These entries stay there unless they are truncated. */
  get durable(): LogIndex {
    return this.#durableIndex;
  }

  /** All writes up to this id are durable. */
  get persistedId(): number {
    return this.#persistedWriteId;
  }

  /** The id of the newest write. Once that write is durable, the whole log is durable. */
  get latestId(): number {
    return this.#draftIsEmpty ? this.#lastIssuedWriteId : this.#lastIssuedWriteId + 1;
  }

  /** The id of the write that has the current term and vote. */
  get hardStateId(): number {
    return this.#hardStateWriteId;
  }

  append(entry: Entry): void {
    this.#draftEntries.push(entry);
  }

  truncateFrom(index: LogIndex): void {
    const firstDraftIndex = this.#draftEntries[0]?.index;
    if (firstDraftIndex !== undefined)
      this.#draftEntries.length = Math.min(this.#draftEntries.length, Math.max(0, index - firstDraftIndex));
    if (index <= this.#lastIssuedIndex) {
      this.#draftTruncateFrom = index;
      this.#lastIssuedIndex = (index - 1) as LogIndex;
    }
    for (const write of this.#outstandingWrites)
      write.validTo = Math.min(write.validTo, index - 1) as LogIndex;
    this.#durableIndex = Math.min(this.#durableIndex, index - 1) as LogIndex;
  }

  /**
   * Records that the log is reset to start after a snapshot. No other changes may be pending, because a write
   * performs `restart` first.
   */
  restart(restart: LogRestart): void {
    invariant(this.#draftIsEmpty, "a write begins with the restart of the log");
    this.#draftRestart = restart;
    if (restart.keepsEntries) return;
    const { index } = restart.snapshot;
    for (const write of this.#outstandingWrites) write.validTo = 0 as LogIndex;
    this.#durableIndex = 0 as LogIndex; // until the restart itself is durable
    this.#lastIssuedIndex = index;
  }

  /** The term or vote changed. Messages that reveal it must wait until the next write is durable. */
  hardStateChanged(): void {
    this.#draftHasHardState = true;
    this.#hardStateWriteId = this.#lastIssuedWriteId + 1;
  }

  /**
   * Forces a write of the commit index, because it has just passed one or more configuration entries. Until
   * the write is durable, `firstUnsettled` returns the index of the first of these entries.
   */
  persistCommit(firstConfigurationIndex: LogIndex): void {
    this.#draftHasHardState = true;
    this.#unsyncedConfigurationCommits.push({ first: firstConfigurationIndex, writeId: this.latestId });
  }

  /** The first configuration entry whose commit a crash could still undo, if there is one. */
  get firstUnsettled(): LogIndex | undefined {
    return this.#unsyncedConfigurationCommits.peek()?.first;
  }

  /**
   * Returns the pending changes as one `persist` effect, or `undefined` if there are none. A new commit index
   * is stored with the other changes, but does not cause a write by itself.
   */
  take(hardState: HardState): RaftEffect | undefined {
    if (this.#draftIsEmpty) return undefined;
    const entries = this.#draftEntries;
    const lastEntryIndex = entries[entries.length - 1]?.index;
    const restart = this.#draftRestart;
    const snapshotIndex = restart?.keepsEntries === false ? restart.snapshot.index : undefined;
    const withHardState = this.#draftHasHardState || hardState.commit !== this.#lastIssuedCommit;
    const effect: RaftEffect = {
      kind: "persist",
      id: (this.#lastIssuedWriteId += 1),
      restart,
      truncateFrom: this.#draftTruncateFrom,
      entries,
      hardState: withHardState ? hardState : undefined,
    };
    this.#outstandingWrites.push({
      id: this.#lastIssuedWriteId,
      validTo: lastEntryIndex ?? snapshotIndex ?? (0 as LogIndex),
    });
    this.#lastIssuedIndex = lastEntryIndex ?? this.#lastIssuedIndex;
    this.#lastIssuedCommit = hardState.commit;
    this.#draftEntries = [];
    this.#draftTruncateFrom = undefined;
    this.#draftHasHardState = false;
    this.#draftRestart = undefined;
    return effect;
  }

  /** Write `id` and all before it are durable. */
  complete(id: number): void {
    invariant(id <= this.#lastIssuedWriteId, "only issued writes become durable", {
      id,
      last: this.#lastIssuedWriteId,
    });
    for (let write = this.#outstandingWrites.peek(); write !== undefined && write.id <= id;) {
      this.#outstandingWrites.shift();
      this.#durableIndex = Math.max(this.#durableIndex, write.validTo) as LogIndex;
      this.#persistedWriteId = write.id;
      write = this.#outstandingWrites.peek();
    }
    while ((this.#unsyncedConfigurationCommits.peek()?.writeId ?? Infinity) <= this.#persistedWriteId)
      this.#unsyncedConfigurationCommits.shift();
  }

  get #draftIsEmpty(): boolean {
    return (
      !this.#draftHasHardState &&
      this.#draftEntries.length === 0 &&
      this.#draftTruncateFrom === undefined &&
      this.#draftRestart === undefined
    );
  }
}
