import { Deque, invariant } from "@quorate/base";
import type { RaftEffect } from "./effect";
import { entrySize } from "./log/entry-size";
import type { RaftLog } from "./log/raft-log";
import type { LogIndex } from "./types";

/**
 * One batch is applied while the next one waits. Small batches don't count as long as they are smaller than one full
 * batch together, because the shell may join them.
 */
const APPLIES_OUTSTANDING_MAX = 2;

/**
 * Hands committed and durable entries to the state machine, each once and in order: applied <= handed <= commit. Hands
 * over nothing while the state is corrupt or while a snapshot replaces it.
 */
export class Applier {
  readonly #bytesMax: number;
  readonly #log: RaftLog;
  #applied: LogIndex;
  #handed: LogIndex;
  #isWhole: boolean;
  #isPaused = false;
  /** The batches that aren't reported as applied yet, each with the bytes that were handed over before it. */
  readonly #outstanding = new Deque<{ readonly last: LogIndex; readonly bytesBefore: number }>();
  #bytesHanded = 0;

  constructor(
    options: { readonly applyBytesMax: number },
    applied: LogIndex,
    dependencies: { readonly log: RaftLog },
  ) {
    this.#bytesMax = options.applyBytesMax;
    this.#log = dependencies.log;
    this.#applied = applied;
    this.#handed = applied;
    this.#isWhole = applied >= dependencies.log.compacted.index;
  }

  get applied(): LogIndex {
    return this.#applied;
  }

  /** The `apply` effect of this turn, if there are entries to apply and not too many are outstanding. */
  take(): RaftEffect | undefined {
    if (!this.#isWhole) return undefined;
    const to = Math.min(this.#log.settledCommit, this.#log.durable) as LogIndex;
    if (this.#handed >= to) return undefined;
    if (this.#isBusy) return undefined;
    const entries = this.#log.entries((this.#handed + 1) as LogIndex, to, this.#bytesMax);
    if (entries === undefined) return undefined; // the log is fetching them
    const last = entries[entries.length - 1]!.index;
    invariant(entries[0]!.index === this.#handed + 1, "entries are applied without a gap", {
      handed: this.#handed,
    });
    invariant(last <= to, "only committed and durable entries are applied", { last, to });
    this.#handed = last;
    if (!this.#isPaused) this.#outstanding.push({ last, bytesBefore: this.#bytesHanded });
    for (const entry of entries) this.#bytesHanded += entrySize(entry);
    return { kind: "apply", entries };
  }

  /**
   * The state machine can't apply the entry after `applied`. Later entries are still handed over, because the log may
   * decide later what happens to this entry. None of them is applied before `proceed`.
   */
  pause(): void {
    this.#isPaused = true;
    this.#outstanding.drain();
  }

  /** Hands everything after `applied` over again, this time to be applied. */
  proceed(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#handed = this.#applied;
  }

  /** The log now starts after a snapshot, and that snapshot will replace the state. */
  suspend(): void {
    this.proceed();
    this.#isWhole = false;
  }

  /** The snapshot at `index` has replaced the state. */
  resume(index: LogIndex): void {
    invariant(index >= this.#handed, "a snapshot does not take the state back", {
      index,
      handed: this.#handed,
    });
    this.#applied = index;
    this.#handed = index;
    this.#outstanding.drain();
    this.#isPaused = false;
    this.#isWhole = true;
  }

  /** The state machine has applied everything up to `index`. */
  report(index: LogIndex): void {
    invariant(index <= this.#handed, "only entries that were handed over are applied", {
      index,
      handed: this.#handed,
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
    return this.#bytesHanded - this.#outstanding.peek()!.bytesBefore >= this.#bytesMax;
  }
}
