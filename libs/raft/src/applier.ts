import { Deque, invariant } from "@quorate/base";
import type { RaftEffect } from "./effect";
import { entrySize } from "./log/entry-size";
import type { RaftLog } from "./log/raft-log";
import type { LogIndex } from "./types";

/**
 * The most `apply` batches that may be outstanding: one is applied while the next one waits. Small batches
 * don't count as long as they are smaller than one full batch together, because the shell may join them.
 */
const APPLIES_OUTSTANDING_MAX = 2;

/**
 * Hands committed and durable entries to the state machine, each once and in order: applied <= dispatched <=
 * commit. Hands over nothing while the state is corrupt or while a snapshot replaces it.
 */
export class Applier {
  readonly #bytesMax: number;
  readonly #log: RaftLog;
  #applied: LogIndex;
  #dispatched: LogIndex;
  #isStateIntact: boolean;
  #isPaused = false;
  /** The batches that aren't reported as applied yet, each with the bytes that were handed over before it. */
  readonly #outstanding = new Deque<{ readonly last: LogIndex; readonly bytesBefore: number }>();
  #bytesDispatched = 0;

  constructor(
    options: { readonly applyBytesMax: number },
    applied: LogIndex,
    dependencies: { readonly log: RaftLog },
  ) {
    this.#bytesMax = options.applyBytesMax;
    this.#log = dependencies.log;
    this.#applied = applied;
    this.#dispatched = applied;
    this.#isStateIntact = applied >= dependencies.log.compacted.index;
  }

  get applied(): LogIndex {
    return this.#applied;
  }

  /**
   * Returns the `apply` effect of this turn, if there are entries to apply and not too many are outstanding.
   */
  takeApplyEffect(): RaftEffect | undefined {
    if (!this.#isStateIntact) return undefined;
    const to = Math.min(this.#log.settledCommit, this.#log.durable) as LogIndex;
    if (this.#dispatched >= to) return undefined;
    if (this.#isBusy) return undefined;
    const entries = this.#log.entries((this.#dispatched + 1) as LogIndex, to, this.#bytesMax);
    if (entries === undefined) return undefined; // the log is fetching them
    const last = entries[entries.length - 1]!.index;
    invariant(entries[0]!.index === this.#dispatched + 1, "entries are applied without a gap", {
      handed: this.#dispatched,
    });
    invariant(last <= to, "only committed and durable entries are applied", { last, to });
    this.#dispatched = last;
    if (!this.#isPaused) this.#outstanding.push({ last, bytesBefore: this.#bytesDispatched });
    for (const entry of entries) this.#bytesDispatched += entrySize(entry);
    return { kind: "apply", entries };
  }

  /**
   * The state machine can't apply the entry after `applied`. Later entries are still handed over, because the
   * log may decide later what happens to this entry. None of them is applied before `unpause`.
   */
  pause(): void {
    this.#isPaused = true;
    this.#outstanding.drain();
  }

  /** Hands everything after `applied` over again, this time to be applied. */
  unpause(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#dispatched = this.#applied;
  }

  /** Stops handing over entries, because the log now starts after a snapshot that will replace the state. */
  suspend(): void {
    this.unpause();
    this.#isStateIntact = false;
  }

  /** Continues after the snapshot at `index` has replaced the state. */
  resume(index: LogIndex): void {
    invariant(index >= this.#dispatched, "a snapshot does not take the state back", {
      index,
      handed: this.#dispatched,
    });
    this.#applied = index;
    this.#dispatched = index;
    this.#outstanding.drain();
    this.#isPaused = false;
    this.#isStateIntact = true;
  }

  /** Records that the state machine has applied everything up to `index`. */
  reportApplied(index: LogIndex): void {
    invariant(index <= this.#dispatched, "only entries that were handed over are applied", {
      index,
      handed: this.#dispatched,
    });
    invariant(index >= this.#applied, "the applied index never moves back", {
      index,
      applied: this.#applied,
    });
    this.#applied = index;
    while ((this.#outstanding.peek()?.last ?? Infinity) <= index) this.#outstanding.shift();
  }

  get #isBusy(): boolean {
    if (this.#outstanding.size < APPLIES_OUTSTANDING_MAX) return false;
    return this.#bytesDispatched - this.#outstanding.peek()!.bytesBefore >= this.#bytesMax;
  }
}
