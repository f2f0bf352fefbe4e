import type { ActorRef, Clock, Scheduler } from "@quorate/base";
import type { ReaderMessage } from "./reader-actor";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";

export interface ReaderFallbackDependencies {
  readonly applier: ActorRef<ApplierMessage>;
  readonly reader: ActorRef<ReaderMessage>;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** How long the applier may be silent before its reads also go to the reader thread, while it applies or syncs entries. */
export const APPLIER_SILENCE_MS = 20;
/** The same at other times. It usually reads then, and a second thread would only do the same work again. */
export const READING_SILENCE_MS = 100;

/**
 * Passes messages on to the applier. While the applier is busy with a large entry and silent, waiting reads go to the
 * reader thread as well. The first response counts.
 */
export class ReaderFallback implements ActorRef<ApplierMessage> {
  /** Reads that only the applier has, oldest first. */
  readonly #waiting = new Map<number, { readonly message: ReaderMessage; readonly since: number }>();
  #heardAt = -Infinity;
  #isScheduled = false;
  /** The last entry that the applier has got, and the last one that it has applied. */
  #lastEntry = 0;
  #lastApplied = 0;
  #isSyncing = false;
  /** The applier was found busy with entries for too long, and has been silent since. Further reads needn't wait for it. */
  #isStalled = false;

  constructor(private readonly dependencies: ReaderFallbackDependencies) {}

  tell(message: ApplierMessage): void {
    if (message.kind === "read") this.#asked(message);
    else if (message.kind === "apply") this.#lastEntry = message.entries.at(-1)?.index ?? this.#lastEntry;
    this.dependencies.applier.tell(message);
  }

  #asked(message: ReaderMessage): void {
    if (this.#isStalled && message.minIndex <= this.#lastApplied)
      return this.dependencies.reader.tell(message);
    this.#waiting.set(message.id, { message, since: this.dependencies.clock.now() });
    this.#schedule(APPLIER_SILENCE_MS);
  }

  /** Must be called for each report of the applier. */
  heard(report: ApplierReport): void {
    this.#heardAt = this.dependencies.clock.now();
    this.#isStalled = false;
    this.#note(report);
  }

  #note(report: ApplierReport): void {
    switch (report.kind) {
      case "together":
        return report.reports.forEach((one) => this.#note(one));
      case "read-answer":
        return void this.#waiting.delete(report.id);
      case "applied":
        this.#lastApplied = report.position.index;
        this.#isSyncing = report.isSyncing;
        return;
      case "applied-durably":
        this.#isSyncing = false;
        return;
      default:
    }
  }

  #schedule(afterMs: number): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const { clock, scheduler } = this.dependencies;
    // After a busy moment of this thread, reports of the applier may wait behind the timer.
    clock.setTimer(afterMs, () => scheduler.post(() => this.#check()));
  }

  #check(): void {
    this.#isScheduled = false;
    const isApplying = this.#isSyncing || this.#lastEntry > this.#lastApplied;
    const late = this.dependencies.clock.now() - (isApplying ? APPLIER_SILENCE_MS : READING_SILENCE_MS);
    for (const [id, { message, since }] of this.#waiting) {
      const leftMs = Math.max(since, this.#heardAt) - late;
      if (leftMs > 0) return this.#schedule(Math.min(Math.ceil(leftMs), APPLIER_SILENCE_MS));
      this.#isStalled = isApplying;
      // The reader can't answer before the entry is applied, and starting it would only slow the applier down.
      if (isApplying && message.minIndex > this.#lastApplied) continue;
      this.#waiting.delete(id);
      this.dependencies.reader.tell(message);
    }
    if (this.#waiting.size > 0) this.#schedule(APPLIER_SILENCE_MS);
  }
}
