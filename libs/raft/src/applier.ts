import { Deque, invariant } from "@quorate/base";
import type { RaftEffect } from "./effect";
import { entrySize } from "./log/entry-size";
import type { RaftLog } from "./log/raft-log";
import type { LogIndex } from "./types";

/**
 * The maximum number of outstanding `apply` batches: one batch is applied while the next waits. More batches
 * are allowed while their total size is below that of one full batch, because the shell (the I/O layer) may
 * merge them.
 */
const APPLIES_OUTSTANDING_MAX = 2;

/**
 * Hands committed and durable entries to the state machine, each once and in order: applied <= dispatched <=
 * commit. Hands over nothing while the state is corrupt or while a snapshot replaces it.
 */
export class Applier {
  readonly #batchBytesMax: number;
  readonly #log: RaftLog;
  #appliedIndex: LogIndex;
  #dispatchedIndex: LogIndex;
  #isStateIntact: boolean;
  #isPaused = false;
  /**
   * The batches that aren't reported as applied yet. `bytesBefore` is the value of `#bytesDispatched` before
   * the batch was dispatched.
   */
  readonly #outstandingBatches = new Deque<{ readonly last: LogIndex; readonly bytesBefore: number }>();
  #bytesDispatched = 0;

  constructor(
    options: { readonly applyBytesMax: number },
    applied: LogIndex,
    dependencies: { readonly log: RaftLog },
  ) {
    this.#batchBytesMax = options.applyBytesMax;
    this.#log = dependencies.log;
    this.#appliedIndex = applied;
    this.#dispatchedIndex = applied;
    this.#isStateIntact = applied >= dependencies.log.compacted.index;
  }

  get applied(): LogIndex {
    return this.#appliedIndex;
  }

  /**
   * Returns the `apply` effect of this turn, if there are entries to apply and not too many are outstanding.
   */
  takeApplyEffect(): RaftEffect | undefined {
    if (!this.#isStateIntact) return undefined;
    const lastApplicableIndex = Math.min(this.#log.settledCommit, this.#log.durable) as LogIndex;
    if (this.#dispatchedIndex >= lastApplicableIndex) return undefined;
    if (this.#hasTooManyOutstanding) return undefined;
    const entries = this.#log.entries(
      (this.#dispatchedIndex + 1) as LogIndex,
      lastApplicableIndex,
      this.#batchBytesMax,
    );
    if (entries === undefined) return undefined; // the log is fetching them
    const last = entries[entries.length - 1]!.index;
    invariant(entries[0]!.index === this.#dispatchedIndex + 1, "entries are applied without a gap", {
      handed: this.#dispatchedIndex,
    });
    invariant(last <= lastApplicableIndex, "only committed and durable entries are applied", {
      last,
      to: lastApplicableIndex,
    });
    this.#dispatchedIndex = last;
    if (!this.#isPaused) this.#outstandingBatches.push({ last, bytesBefore: this.#bytesDispatched });
    for (const entry of entries) this.#bytesDispatched += entrySize(entry);
    return { kind: "apply", entries };
  }

  /**
   * Pauses applying, because the state machine can't apply the entry after `applied`. Later entries are still
   * dispatched, but only for reading: one of them may decide what happens to the blocked entry. No entry is
   * applied before `unpause`.
   */
  pause(): void {
    this.#isPaused = true;
    this.#outstandingBatches.drain();
  }

  /** Ends a pause. All entries after `applied` are dispatched again, this time to be applied. */
  unpause(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#dispatchedIndex = this.#appliedIndex;
  }

  /** Stops handing over entries, because the log now starts after a snapshot that will replace the state. */
  suspend(): void {
    this.unpause();
    this.#isStateIntact = false;
  }

  /** Continues after the snapshot at `index` has replaced the state. */
  resume(index: LogIndex): void {
    invariant(index >= this.#dispatchedIndex, "a snapshot does not take the state back", {
      index,
      handed: this.#dispatchedIndex,
    });
    this.#appliedIndex = index;
    this.#dispatchedIndex = index;
    this.#outstandingBatches.drain();
    this.#isPaused = false;
    this.#isStateIntact = true;
  }

  /** Records that the state machine has applied everything up to `index`. */
  reportApplied(index: LogIndex): void {
    invariant(index <= this.#dispatchedIndex, "only entries that were handed over are applied", {
      index,
      handed: this.#dispatchedIndex,
    });
    invariant(index >= this.#appliedIndex, "the applied index never moves back", {
      index,
      applied: this.#appliedIndex,
    });
    this.#appliedIndex = index;
    while ((this.#outstandingBatches.peek()?.last ?? Infinity) <= index) this.#outstandingBatches.shift();
  }

  get #hasTooManyOutstanding(): boolean {
    if (this.#outstandingBatches.size < APPLIES_OUTSTANDING_MAX) return false;
    return this.#bytesDispatched - this.#outstandingBatches.peek()!.bytesBefore >= this.#batchBytesMax;
  }
}
