import { BlobStoreError } from "@quorate/backup";
import { messageOf, type Clock } from "@quorate/base";
import type { Logger, Span } from "@quorate/telemetry";
import type { WallClock } from "../wall-clock";

export type BackupEventName = "started" | "finished" | "failed" | "late" | "verified";

export interface BackupHealthDependencies {
  readonly clock: Clock;
  /** The wall clock (system time), which may jump. */
  readonly wall: WallClock;
  readonly logger: Logger;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  /** Publishes a backup event to the subscribers on NATS. */
  readonly publish: (event: BackupEventName, details: Readonly<Record<string, unknown>>) => void;
  /** Reports a failure to the cluster's timeline. */
  readonly failed: (text: string) => void;
}

/**
 * How long failures must persist before they are reported. A single request, or one segment of a continuous
 * backup, may fail harmlessly, for example when a member restarts. Persistent failures are then reported once
 * a minute.
 */
export const FAILURE_GRACE_MS = 10_000;
export const FAILURE_REPORT_INTERVAL_MS = 60_000;

/** Knows whether backups succeed, and reports when they fail or are late. */
export class BackupHealth {
  /** Time of the last backup, in milliseconds since 1970. */
  successAt: number | undefined;
  /** The time and the reason of the last failure. */
  failure: { readonly at: number; readonly reason: string } | undefined;
  /** Why the backup store can't be used. Cleared once the store works again. */
  targetFault: string | undefined;
  /** The time and the result of the last backup verification since this agent started. */
  verification: { readonly at: number; readonly hasPassed: boolean } | undefined;
  /**
   * Set while a request to the backup store is stuck, neither succeeding nor failing. The times are
   * monotonic.
   */
  #stalledStoreRequest: { readonly since: number; reportAt: number; readonly reason: string } | undefined;
  /**
   * The monotonic time from which the age of the backups is measured: that of the last backup, or of the
   * moment at which this agent became active.
   */
  #latenessMeasuredFrom: number;
  /**
   * The monotonic time of the newest backup that was already in the store when this agent started. Lateness
   * is measured from this time only after a backup run has failed. Until then, the backup may be old simply
   * because the cluster has not changed.
   */
  #existingBackupAt = Infinity;
  #isLateReported = false;

  /** @param lateAfterMs Backups are late after this time without a new one. */
  constructor(
    private readonly lateAfterMs: number,
    private readonly dependencies: BackupHealthDependencies,
  ) {
    this.#latenessMeasuredFrom = dependencies.clock.now();
  }

  /** A message that says that backups are late, and why, or `undefined` if they are not late. */
  get lateness(): string | undefined {
    const msSinceLastBackup = this.dependencies.clock.now() - this.#latenessMeasuredFrom;
    if (msSinceLastBackup <= this.lateAfterMs) return undefined;
    const failureSuffix = this.failure === undefined ? "" : `; last failure: ${this.failure.reason}`;
    return `no backup for ${Math.floor(msSinceLastBackup / 1000)} s${failureSuffix}`;
  }

  /** Why the backup store can't be used now, or `undefined` if no problem is known. */
  get targetProblem(): string | undefined {
    const stall = this.#stalledStoreRequest;
    const hasStallOutlastedGrace =
      stall !== undefined && this.dependencies.clock.now() - stall.since >= FAILURE_GRACE_MS;
    return hasStallOutlastedGrace ? stall.reason : this.targetFault;
  }

  /**
   * Records whether a request to the backup store is stuck, and reports a failure if the stall persists.
   * Called regularly. This check is needed because a store client retries for a minute before it fails, and a
   * network share may hang forever.
   *
   * @param reason Why a request is stuck, or `undefined` if no request is stuck.
   * @returns True if a failure was reported.
   */
  checkStall(reason: string | undefined): boolean {
    const now = this.dependencies.clock.now();
    if (reason === undefined) this.#stalledStoreRequest = undefined;
    else
      this.#stalledStoreRequest = {
        since: now,
        reportAt: now + FAILURE_GRACE_MS,
        ...this.#stalledStoreRequest,
        reason,
      };
    if (this.#stalledStoreRequest === undefined || now < this.#stalledStoreRequest.reportAt) return false;
    this.#stalledStoreRequest.reportAt = now + FAILURE_REPORT_INTERVAL_MS;
    this.fail("the target doesn't answer", new Error(reason));
    return true;
  }

  /** Resets the state, because another agent is responsible for the backups. */
  standBy(): void {
    this.#stalledStoreRequest = undefined;
    this.targetFault = undefined;
    this.#isLateReported = false;
    this.#latenessMeasuredFrom = this.dependencies.clock.now();
  }

  /**
   * Records the newest backup that was already in the store.
   *
   * @param createdAt The time of that backup.
   */
  recordExistingBackup(createdAt: number): void {
    const { clock, wall } = this.dependencies;
    this.successAt = createdAt;
    this.#existingBackupAt = clock.now() - Math.max(0, wall.wallNow() - createdAt);
  }

  /**
   * Records a successful backup, which contains everything that the cluster had `stateAgeMs` milliseconds
   * ago.
   */
  recordSuccess(stateAgeMs: number): void {
    const { clock, wall } = this.dependencies;
    // The segments of a continuous backup are still written while a full backup runs, so a later success may
    // already be recorded.
    if (clock.now() - stateAgeMs >= this.#latenessMeasuredFrom || this.successAt === undefined)
      this.successAt = wall.wallNow() - Math.round(stateAgeMs);
    this.#latenessMeasuredFrom = Math.max(this.#latenessMeasuredFrom, clock.now() - stateAgeMs);
    this.#existingBackupAt = Infinity;
    this.#isLateReported = false;
  }

  /**
   * Reports that a backup was needed and could not be made.
   *
   * @returns The error's message.
   */
  reportMissedBackup(failureSummary: string, error: unknown, span?: Span): string {
    this.#latenessMeasuredFrom = Math.min(this.#latenessMeasuredFrom, this.#existingBackupAt);
    return this.fail(failureSummary, error, span);
  }

  /**
   * Reports a failure to the log, to subscribers and to the cluster's timeline.
   *
   * @returns The error's message.
   */
  fail(failureSummary: string, error: unknown, span?: Span): string {
    const { wall, logger, publish, signal, failed: reportToTimeline } = this.dependencies;
    const reason = messageOf(error);
    this.failure = { at: wall.wallNow(), reason };
    if (error instanceof BlobStoreError) this.targetFault = reason;
    if (signal.aborted) logger.info(failureSummary, { reason });
    else logger.error(failureSummary, { reason, traceparent: span?.context });
    publish("failed", { what: failureSummary, reason });
    if (!signal.aborted) reportToTimeline(`${failureSummary}: ${reason}`);
    return reason;
  }

  /**
   * Reports that backups are late, if they are. The report is not repeated until a new backup has been made.
   */
  reportLateness(): void {
    const { logger, publish } = this.dependencies;
    const { lateness } = this;
    if (this.#isLateReported || lateness === undefined) return;
    this.#isLateReported = true;
    logger.error("backup is late", { reason: lateness, lastSuccessAt: this.successAt });
    publish("late", { lastSuccessAt: this.successAt ?? null });
  }
}
