import { Deque, invariant } from "@quorate/base";
import type { LogRestart, RaftEffect } from "./effect";
import type { Entry, HardState, LogIndex } from "./types";

interface OutstandingWrite {
  readonly id: number;
  /** The last entry that this write makes durable and that was not truncated since. 0 if there is none. */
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
  #lastId = 0;
  #persistedId = 0;
  #durable: LogIndex;
  readonly #outstanding = new Deque<OutstandingWrite>();

  #draftEntries: Entry[] = [];
  #draftTruncateFrom: LogIndex | undefined;
  #draftHardState = false;
  #draftRestart: LogRestart | undefined;
  /** The last entry given to the disk, with the truncation in the draft already counted. */
  #issuedLast: LogIndex;
  #issuedCommit: LogIndex;
  /** The write that contains the current term and vote. */
  #hardStateId = 0;
  /** Configuration entries whose commit isn't durable yet, each with the write that makes it durable. */
  readonly #unsettled = new Deque<{ readonly first: LogIndex; readonly writeId: number }>();

  constructor(last: LogIndex, hardState: HardState) {
    this.#durable = last;
    this.#issuedLast = last;
    this.#issuedCommit = hardState.commit;
  }

  /** Everything up to here is on disk and stays there unless it is truncated. */
  get durable(): LogIndex {
    return this.#durable;
  }

  /** All writes up to this id are durable. */
  get persistedId(): number {
    return this.#persistedId;
  }

  /** The id of the newest write. Once it is durable, everything in the log is. */
  get latestId(): number {
    return this.#draftIsEmpty ? this.#lastId : this.#lastId + 1;
  }

  /** The id of the write that has the current term and vote. */
  get hardStateId(): number {
    return this.#hardStateId;
  }

  append(entry: Entry): void {
    this.#draftEntries.push(entry);
  }

  truncateFrom(index: LogIndex): void {
    const firstDrafted = this.#draftEntries[0]?.index;
    if (firstDrafted !== undefined)
      this.#draftEntries.length = Math.min(this.#draftEntries.length, Math.max(0, index - firstDrafted));
    if (index <= this.#issuedLast) {
      this.#draftTruncateFrom = index;
      this.#issuedLast = (index - 1) as LogIndex;
    }
    for (const write of this.#outstanding) write.validTo = Math.min(write.validTo, index - 1) as LogIndex;
    this.#durable = Math.min(this.#durable, index - 1) as LogIndex;
  }

  /** The log restarts after a snapshot. The draft must be empty, because `restart` comes first in a write. */
  restart(restart: LogRestart): void {
    invariant(this.#draftIsEmpty, "a write begins with the restart of the log");
    this.#draftRestart = restart;
    if (restart.keepsEntries) return;
    const { index } = restart.snapshot;
    for (const write of this.#outstanding) write.validTo = 0 as LogIndex;
    this.#durable = 0 as LogIndex; // until the restart itself is durable
    this.#issuedLast = index;
  }

  /** The term or vote changed. Messages that reveal it must wait until the next write is durable. */
  hardStateChanged(): void {
    this.#draftHardState = true;
    this.#hardStateId = this.#lastId + 1;
  }

  /**
   * The commit index covers configuration entries, the first of them at `first`, so it must be written even
   * if nothing else is. `firstUnsettled` returns `first` until that write is durable.
   */
  persistCommit(first: LogIndex): void {
    this.#draftHardState = true;
    this.#unsettled.push({ first, writeId: this.latestId });
  }

  /** The first configuration entry whose commit a crash could still undo, if there is one. */
  get firstUnsettled(): LogIndex | undefined {
    return this.#unsettled.peek()?.first;
  }

  /**
   * Returns the write of this turn, if there is one. A new commit index is stored with it, but does not cause
   * a write by itself.
   */
  take(hardState: HardState): RaftEffect | undefined {
    if (this.#draftIsEmpty) return undefined;
    const entries = this.#draftEntries;
    const last = entries[entries.length - 1]?.index;
    const restart = this.#draftRestart;
    const restarted = restart?.keepsEntries === false ? restart.snapshot.index : undefined;
    const withHardState = this.#draftHardState || hardState.commit !== this.#issuedCommit;
    const effect: RaftEffect = {
      kind: "persist",
      id: (this.#lastId += 1),
      restart,
      truncateFrom: this.#draftTruncateFrom,
      entries,
      hardState: withHardState ? hardState : undefined,
    };
    this.#outstanding.push({ id: this.#lastId, validTo: last ?? restarted ?? (0 as LogIndex) });
    this.#issuedLast = last ?? this.#issuedLast;
    this.#issuedCommit = hardState.commit;
    this.#draftEntries = [];
    this.#draftTruncateFrom = undefined;
    this.#draftHardState = false;
    this.#draftRestart = undefined;
    return effect;
  }

  /** Write `id` and all before it are durable. */
  complete(id: number): void {
    invariant(id <= this.#lastId, "only issued writes become durable", { id, last: this.#lastId });
    for (let write = this.#outstanding.peek(); write !== undefined && write.id <= id;) {
      this.#outstanding.shift();
      this.#durable = Math.max(this.#durable, write.validTo) as LogIndex;
      this.#persistedId = write.id;
      write = this.#outstanding.peek();
    }
    while ((this.#unsettled.peek()?.writeId ?? Infinity) <= this.#persistedId) this.#unsettled.shift();
  }

  get #draftIsEmpty(): boolean {
    return (
      !this.#draftHardState &&
      this.#draftEntries.length === 0 &&
      this.#draftTruncateFrom === undefined &&
      this.#draftRestart === undefined
    );
  }
}
