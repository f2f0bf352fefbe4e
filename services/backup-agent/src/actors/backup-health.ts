import { BlobStoreError } from "@quorate/backup";
import { messageOf, type Clock } from "@quorate/base";
import type { Logger, Span } from "@quorate/telemetry";
import type { WallClock } from "../wall-clock";

export type BackupEventName = "started" | "finished" | "failed" | "late" | "verified";

export interface BackupHealthDependencies {
  readonly clock: Clock;
  readonly wall: WallClock;
  readonly logger: Logger;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  readonly publish: (event: BackupEventName, details: Readonly<Record<string, unknown>>) => void;
  /** Reports a failure to the cluster's timeline. */
  readonly failed: (text: string) => void;
}

/**
 * How long failures must last before they are reported. A request or a segment may fail once, for example
 * when a member restarts. Lasting failures are then reported each minute.
 */
export const FAILURE_GRACE_MS = 10_000;
export const FAILURE_REPORT_INTERVAL_MS = 60_000;

/** Knows whether backups succeed, and reports when they fail or are late. */
export class BackupHealth {
  /** Time of the last backup, in milliseconds since 1970. */
  successAt: number | undefined;
  failure: { readonly at: number; readonly reason: string } | undefined;
  /** Why the store can't be used, until it could be again. */
  targetFault: string | undefined;
  /** The last verification since the start. */
  verification: { readonly at: number; readonly hasPassed: boolean } | undefined;
  /** Requests to the store that neither succeed nor end. The times are monotonic. */
  #stall: { readonly since: number; reportAt: number; readonly reason: string } | undefined;
  /** Monotonic time of the last backup, or of the moment at which this agent became active. */
  #lastGoodAt: number;
  /**
   * Monotonic time of the newest backup that was in the store at the start. After a failed run, lateness is
   * measured from here. Before that, the backup may be old only because the cluster has not changed.
   */
  #existingBackupAt = Infinity;
  #isLateReported = false;

  /** @param lateAfterMs Backups are late after this time without a new one. */
  constructor(
    private readonly lateAfterMs: number,
    private readonly dependencies: BackupHealthDependencies,
  ) {
    this.#lastGoodAt = dependencies.clock.now();
  }

  /** Says that backups are late, and why; `undefined` if they are not. */
  get lateness(): string | undefined {
    const lateMs = this.dependencies.clock.now() - this.#lastGoodAt;
    if (lateMs <= this.lateAfterMs) return undefined;
    const why = this.failure === undefined ? "" : `; last failure: ${this.failure.reason}`;
    return `no backup for ${Math.floor(lateMs / 1000)} s${why}`;
  }

  /** Says why the store can't be used now; `undefined` if nothing is known against it. */
  get targetProblem(): string | undefined {
    const stall = this.#stall;
    const hasLasted = stall !== undefined && this.dependencies.clock.now() - stall.since >= FAILURE_GRACE_MS;
    return hasLasted ? stall.reason : this.targetFault;
  }

  /**
   * Records whether a request to the store is stuck, and reports a stall that lasts. Called regularly. A
   * store retries for a minute before it fails, and a share may hang for ever.
   *
   * @param reason Why a request is stuck; `undefined` if none is.
   * @returns True if it has reported a failure.
   */
  checkStall(reason: string | undefined): boolean {
    const now = this.dependencies.clock.now();
    if (reason === undefined) this.#stall = undefined;
    else this.#stall = { since: now, reportAt: now + FAILURE_GRACE_MS, ...this.#stall, reason };
    if (this.#stall === undefined || now < this.#stall.reportAt) return false;
    this.#stall.reportAt = now + FAILURE_REPORT_INTERVAL_MS;
    this.fail("the target doesn't answer", new Error(reason));
    return true;
  }

  /** Resets the state, because another agent is responsible for the backups. */
  standBy(): void {
    this.#stall = undefined;
    this.targetFault = undefined;
    this.#isLateReported = false;
    this.#lastGoodAt = this.dependencies.clock.now();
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

  /** Records that the backups have everything that the cluster had `agoMs` milliseconds ago. */
  recordSuccess(agoMs: number): void {
    const { clock, wall } = this.dependencies;
    // Segments are still written while a full backup runs, so a later success may already be recorded.
    if (clock.now() - agoMs >= this.#lastGoodAt || this.successAt === undefined)
      this.successAt = wall.wallNow() - Math.round(agoMs);
    this.#lastGoodAt = Math.max(this.#lastGoodAt, clock.now() - agoMs);
    this.#existingBackupAt = Infinity;
    this.#isLateReported = false;
  }

  /**
   * Reports that a backup was needed and could not be made.
   *
   * @returns The error's message.
   */
  reportMissedBackup(what: string, error: unknown, span?: Span): string {
    this.#lastGoodAt = Math.min(this.#lastGoodAt, this.#existingBackupAt);
    return this.fail(what, error, span);
  }

  /**
   * Reports a failure to the log, to subscribers and to the cluster's timeline.
   *
   * @returns The error's message.
   */
  fail(what: string, error: unknown, span?: Span): string {
    const { wall, logger, publish, signal, failed } = this.dependencies;
    const reason = messageOf(error);
    this.failure = { at: wall.wallNow(), reason };
    if (error instanceof BlobStoreError) this.targetFault = reason;
    if (signal.aborted) logger.info(what, { reason });
    else logger.error(what, { reason, traceparent: span?.context });
    publish("failed", { what, reason });
    if (!signal.aborted) failed(`${what}: ${reason}`);
    return reason;
  }

  /** Reports once that backups are late, until there is a new one. */
  reportLateness(): void {
    const { logger, publish } = this.dependencies;
    const { lateness } = this;
    if (this.#isLateReported || lateness === undefined) return;
    this.#isLateReported = true;
    logger.error("backup is late", { reason: lateness, lastSuccessAt: this.successAt });
    publish("late", { lastSuccessAt: this.successAt ?? null });
  }
}
