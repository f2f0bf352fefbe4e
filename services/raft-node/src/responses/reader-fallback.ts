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
 * While the applier applies or syncs entries: how long it may be silent before waiting reads are also sent to
 * the reader thread.
 */
export const APPLYING_STALL_MS = 20;
/**
 * While the applier has no entries to apply: how long it may be silent before waiting reads are also sent to
 * the reader thread. This limit is longer than `APPLYING_STALL_MS`, because the applier is then usually busy
 * with reads. A second thread would only repeat that work.
 */
export const READING_STALL_MS = 100;

/**
 * Forwards messages to the applier. While the applier is unresponsive because of a large entry, waiting reads
 * are also sent to the reader thread. Whichever response arrives first is used.
 */
export class ReaderFallback implements ActorRef<ApplierMessage> {
  /** The unanswered reads that were sent to the applier but not to the reader thread, oldest first. */
  readonly #unansweredReads = new Map<number, { readonly message: ReaderMessage; readonly since: number }>();
  #lastApplierReportAt = -Infinity;
  #isStallCheckScheduled = false;
  /** The index of the last entry that was sent to the applier. */
  #lastSentIndex = 0;
  #appliedIndex = 0;
  #isApplierSyncing = false;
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
    this.#unansweredReads.set(message.id, { message, since: this.dependencies.clock.now() });
    this.#scheduleStallCheck(APPLYING_STALL_MS);
  }

  /** Must be called for each report of the applier. */
  onApplierReport(report: ApplierReport): void {
    this.#lastApplierReportAt = this.dependencies.clock.now();
    this.#isStalled = false;
    this.#trackReport(report);
  }

  #trackReport(report: ApplierReport): void {
    switch (report.kind) {
      case "together":
        return report.reports.forEach((inner) => this.#trackReport(inner));
      case "read-answer":
        return void this.#unansweredReads.delete(report.id);
      case "applied":
        this.#appliedIndex = report.position.index;
        this.#isApplierSyncing = report.isSyncing;
        return;
      case "applied-durably":
        this.#isApplierSyncing = false;
        return;
      default:
    }
  }

  #scheduleStallCheck(afterMs: number): void {
    if (this.#isStallCheckScheduled) return;
    this.#isStallCheckScheduled = true;
    const { clock, scheduler } = this.dependencies;
    // If this thread was busy, reports of the applier may be queued behind the timer. Posting the check lets
    // them arrive first.
    clock.setTimer(afterMs, () => scheduler.post(() => this.#checkForStall()));
  }

  #checkForStall(): void {
    this.#isStallCheckScheduled = false;
    const isApplying = this.#isApplierSyncing || this.#lastSentIndex > this.#appliedIndex;
    const stallCutoffTime =
      this.dependencies.clock.now() - (isApplying ? APPLYING_STALL_MS : READING_STALL_MS);
    for (const [id, { message, since }] of this.#unansweredReads) {
      const msUntilStalled = Math.max(since, this.#lastApplierReportAt) - stallCutoffTime;
      if (msUntilStalled > 0)
        return this.#scheduleStallCheck(Math.min(Math.ceil(msUntilStalled), APPLYING_STALL_MS));
      this.#isStalled = isApplying;
      // This read needs an entry that is not applied yet. The reader thread could not answer it, and would
      // only slow the applier down.
      if (isApplying && message.minIndex > this.#appliedIndex) continue;
      this.#unansweredReads.delete(id);
      this.dependencies.reader.tell(message);
    }
    if (this.#unansweredReads.size > 0) this.#scheduleStallCheck(APPLYING_STALL_MS);
  }
}
