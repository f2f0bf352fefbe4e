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
 * Decides which run is next. A run is due at the first time of its schedule after the last run, so one run
 * makes up for all missed ones. After a restart the times of the last runs are read from the backups.
 */
export class DueRuns {
  /** Times of the last runs, in milliseconds since 1970; 0: never. */
  #fullAt = 0;
  #backupAt = 0;
  #verifiedAt = 0;
  #failed: { readonly run: DueRun; readonly at: number } | undefined;
  #failedVerifications = 0;

  constructor(private readonly options: DueRunsOptions) {}

  /**
   * Sets the times of earlier runs.
   *
   * @param verifiedAt Backups don't record verifications, so callers pass the current time.
   */
  setLastRunTimes(fullAt: number, backupAt: number, verifiedAt: number): void {
    this.#fullAt = fullAt;
    this.#backupAt = Math.max(backupAt, fullAt);
    this.#verifiedAt = verifiedAt;
    this.#failed = undefined;
  }

  recordSuccess(run: DueRun, at: number): void {
    if (run === "verify") this.#failedVerifications = 0;
    if (this.#failed?.run === run || run !== "verify") this.#failed = undefined;
    this.#recordRun(run, at);
  }

  recordFailure(run: DueRun, at: number): void {
    if (run === "verify") this.#failedVerifications += 1;
    this.#failed = { run, at };
    this.#recordRun(run, at);
  }

  #recordRun(run: DueRun, at: number): void {
    if (run === "verify") this.#verifiedAt = at;
    else this.#backupAt = at;
    if (run === "full") this.#fullAt = at;
  }

  /** Returns the time at which each run is due; `undefined`: never. */
  next(): Readonly<Record<DueRun, number | undefined>> {
    const { full, incremental, verify, retryMs } = this.options;
    const times = {
      full: full.after(this.#fullAt),
      incremental: incremental.after(this.#backupAt),
      verify: verify.after(this.#verifiedAt),
    };
    if (this.#failed === undefined) return times;
    const { run, at } = this.#failed;
    // Each verification may make a member hash its whole store, so they wait twice as long each time.
    const waitMs = run === "verify" ? retryMs * 2 ** (this.#failedVerifications - 1) : retryMs;
    return { ...times, [run]: Math.min(times[run] ?? Infinity, at + waitMs) };
  }

  /** Whether an unscheduled backup may be made: backups are scheduled at all, and none has just failed. */
  allowsExtra(now: number): boolean {
    this.#clampTimesTo(now);
    const { full, incremental, retryMs } = this.options;
    const isOff = full.after(now) === undefined && incremental.after(now) === undefined;
    return (
      !isOff &&
      (this.#failed === undefined || this.#failed.run === "verify" || now >= this.#failed.at + retryMs)
    );
  }

  /**
   * Returns the run that is due. A full backup comes first, because it makes an incremental one unnecessary.
   */
  due(now: number): DueRun | undefined {
    this.#clampTimesTo(now);
    const times = this.next();
    return (["full", "incremental", "verify"] as const).find((run) => (times[run] ?? Infinity) <= now);
  }

  /**
   * Times in the future come from a clock that was ahead and was set back. They would delay all runs until
   * then.
   */
  #clampTimesTo(now: number): void {
    this.#fullAt = Math.min(this.#fullAt, now);
    this.#backupAt = Math.min(this.#backupAt, now);
    this.#verifiedAt = Math.min(this.#verifiedAt, now);
    if (this.#failed !== undefined && this.#failed.at > now) this.#failed = { ...this.#failed, at: now };
  }
}
