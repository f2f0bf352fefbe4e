import type { ActorRef, Clock, Scheduler } from "@quorate/base";
import type { ReaderMessage } from "./reader-actor";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";

export interface ReaderFallbackDependencies {
  readonly applier: ActorRef<ApplierMessage>;
  readonly reader: ActorRef<ReaderMessage>;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/**
 * How long the applier may be unresponsive, while it applies or syncs entries, before its reads also go to
 * the reader thread.
 */
export const APPLYING_STALL_MS = 20;
/**
 * The same limit for an applier that has no entries to apply. It is usually reading then, and a second thread
 * would only repeat its work.
 */
export const READING_STALL_MS = 100;

/**
 * Passes messages on to the applier. While the applier is busy with a large entry and unresponsive, waiting
 * reads go to the reader thread as well. The first response counts.
 */
export class ReaderFallback implements ActorRef<ApplierMessage> {
  /** Reads that only the applier has, oldest first. */
  readonly #waiting = new Map<number, { readonly message: ReaderMessage; readonly since: number }>();
  #lastReportAt = -Infinity;
  #isScheduled = false;
  /** The index of the last entry that was sent to the applier. */
  #lastSentIndex = 0;
  #appliedIndex = 0;
  #isSyncing = false;
  /**
   * True if the applier was busy with entries for too long, and has reported nothing since. Further reads go
   * straight to the reader.
   */
  #isStalled = false;

  constructor(private readonly dependencies: ReaderFallbackDependencies) {}

  tell(message: ApplierMessage): void {
    if (message.kind === "read") this.#trackRead(message);
    else if (message.kind === "apply")
      this.#lastSentIndex = message.entries.at(-1)?.index ?? this.#lastSentIndex;
    this.dependencies.applier.tell(message);
  }

  #trackRead(message: ReaderMessage): void {
    if (this.#isStalled && message.minIndex <= this.#appliedIndex)
      return this.dependencies.reader.tell(message);
    this.#waiting.set(message.id, { message, since: this.dependencies.clock.now() });
    this.#schedule(APPLYING_STALL_MS);
  }

  /** Must be called for each report of the applier. */
  onApplierReport(report: ApplierReport): void {
    this.#lastReportAt = this.dependencies.clock.now();
    this.#isStalled = false;
    this.#trackReport(report);
  }

  #trackReport(report: ApplierReport): void {
    switch (report.kind) {
      case "together":
        return report.reports.forEach((inner) => this.#trackReport(inner));
      case "read-answer":
        return void this.#waiting.delete(report.id);
      case "applied":
        this.#appliedIndex = report.position.index;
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
    // If this thread was busy, reports of the applier may be queued behind the timer. Posting the check lets
    // them arrive first.
    clock.setTimer(afterMs, () => scheduler.post(() => this.#check()));
  }

  #check(): void {
    this.#isScheduled = false;
    const isApplying = this.#isSyncing || this.#lastSentIndex > this.#appliedIndex;
    const cutoff = this.dependencies.clock.now() - (isApplying ? APPLYING_STALL_MS : READING_STALL_MS);
    for (const [id, { message, since }] of this.#waiting) {
      const leftMs = Math.max(since, this.#lastReportAt) - cutoff;
      if (leftMs > 0) return this.#schedule(Math.min(Math.ceil(leftMs), APPLYING_STALL_MS));
      this.#isStalled = isApplying;
      // The reader can't answer before the entry is applied, and starting it would only slow the applier
      // down.
      if (isApplying && message.minIndex > this.#appliedIndex) continue;
      this.#waiting.delete(id);
      this.dependencies.reader.tell(message);
    }
    if (this.#waiting.size > 0) this.#schedule(APPLYING_STALL_MS);
  }
}
