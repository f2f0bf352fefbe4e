import type { BackupKind } from "@quorate/backup";
import type { RunSchedule } from "../cron-schedule";

export interface DueRunsOptions {
  readonly full: RunSchedule;
  readonly incremental: RunSchedule;
  readonly verify: RunSchedule;
  /** Time after which a failed run is tried again, in milliseconds, unless its schedule comes first. */
  readonly retryMs: number;
}

export type DueRun = BackupKind | "verify";

/**
 * Decides which backup or verification run is next. A run is due at the first scheduled time after the
 * previous run, so a single run makes up for all missed runs. After a restart, the times of the previous runs
 * are read from the backups.
 */
export class DueRuns {
  /**
   * The time of the last full backup. This and the next two times are milliseconds since 1970, and 0 means
   * never.
   */
  #lastFullBackupAt = 0;
  #lastBackupAt = 0;
  #lastVerificationAt = 0;
  #lastFailedRun: { readonly run: DueRun; readonly at: number } | undefined;
  #failedVerificationCount = 0;

  constructor(private readonly options: DueRunsOptions) {}

  /**
   * Sets the times of earlier runs.
   *
   * @param verifiedAt Backups don't record verifications, so callers pass the current time.
   */
  setLastRunTimes(lastFullBackupAt: number, lastBackupAt: number, verifiedAt: number): void {
    this.#lastFullBackupAt = lastFullBackupAt;
    this.#lastBackupAt = Math.max(lastBackupAt, lastFullBackupAt);
    this.#lastVerificationAt = verifiedAt;
    this.#lastFailedRun = undefined;
  }

  recordSuccess(run: DueRun, runStartedAt: number): void {
    if (run === "verify") this.#failedVerificationCount = 0;
    if (this.#lastFailedRun?.run === run || run !== "verify") this.#lastFailedRun = undefined;
    this.#recordRun(run, runStartedAt);
  }

  recordFailure(run: DueRun, runStartedAt: number): void {
    if (run === "verify") this.#failedVerificationCount += 1;
    this.#lastFailedRun = { run, at: runStartedAt };
    this.#recordRun(run, runStartedAt);
  }

  #recordRun(run: DueRun, runStartedAt: number): void {
    if (run === "verify") this.#lastVerificationAt = runStartedAt;
    else this.#lastBackupAt = runStartedAt;
    if (run === "full") this.#lastFullBackupAt = runStartedAt;
  }

  /** Returns the time at which each kind of run is due next, or `undefined` for a kind that is never due. */
  next(): Readonly<Record<DueRun, number | undefined>> {
    const { full, incremental, verify, retryMs } = this.options;
    const dueTimes = {
      full: full.after(this.#lastFullBackupAt),
      incremental: incremental.after(this.#lastBackupAt),
      verify: verify.after(this.#lastVerificationAt),
    };
    if (this.#lastFailedRun === undefined) return dueTimes;
    const { run, at: failedAt } = this.#lastFailedRun;
    // A verification may make a member hash its whole store, so the retry delay doubles after each failed
    // verification.
    const waitMs = run === "verify" ? retryMs * 2 ** (this.#failedVerificationCount - 1) : retryMs;
    return { ...dueTimes, [run]: Math.min(dueTimes[run] ?? Infinity, failedAt + waitMs) };
  }

  /**
   * True if an unscheduled backup may be made now: some backup schedule is enabled, and no backup has just
   * failed.
   */
  allowsExtra(now: number): boolean {
    this.#clampTimesTo(now);
    const { full, incremental, retryMs } = this.options;
    const areSchedulesDisabled = full.after(now) === undefined && incremental.after(now) === undefined;
    return (
      !areSchedulesDisabled &&
      (this.#lastFailedRun === undefined ||
        this.#lastFailedRun.run === "verify" ||
        now >= this.#lastFailedRun.at + retryMs)
    );
  }

  /**
   * Returns the run that is due. A full backup comes first, because it makes an incremental one unnecessary.
   */
  due(now: number): DueRun | undefined {
    this.#clampTimesTo(now);
    const dueTimes = this.next();
    return (["full", "incremental", "verify"] as const).find((run) => (dueTimes[run] ?? Infinity) <= now);
  }

  /**
   * Clamps the times of the last runs to `now`. A time in the future comes from a clock that was ahead and
   * has been set back. Such a time would delay all runs until the clock reaches it.
   */
  #clampTimesTo(now: number): void {
    this.#lastFullBackupAt = Math.min(this.#lastFullBackupAt, now);
    this.#lastBackupAt = Math.min(this.#lastBackupAt, now);
    this.#lastVerificationAt = Math.min(this.#lastVerificationAt, now);
    if (this.#lastFailedRun !== undefined && this.#lastFailedRun.at > now)
      this.#lastFailedRun = { ...this.#lastFailedRun, at: now };
  }
}
