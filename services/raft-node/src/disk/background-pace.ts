import type { Clock, Scheduler, Timer } from "@quorate/base";

/**
 * Each request makes the member count as busy for this long. So at 50 or more requests per second the member
 * is never idle.
 */
const BUSY_MS_PER_REQUEST = 20;
/**
 * The member counts as idle at the latest this long after its last request. A follower receives committed
 * entries in bursts, because `ApplyBatcher` buffers them. This time is longer than the pause between two
 * bursts.
 */
const BUSY_MS_MAX = 200;
/**
 * While memory is nearly full, all hash, snapshot and backup jobs together take only one step per this
 * interval. The pause lets the threads collect the step's garbage.
 */
const LOW_MEMORY_STEP_INTERVAL_MS = 10;

/**
 * Paces the applier's background work: hashes, scans, compaction, and the chunks of snapshots and backups.
 *
 * Each job works in steps of a millisecond or two, so a client never waits long for the thread. While the
 * member is busy, a job also pauses after each step, which leaves most of the CPU to the clients. While it is
 * idle, the job goes on at once. So a few health checks slow a job down only a little.
 */
export class BackgroundPace {
  #busyUntil = -Infinity;
  #lastReservedStepAt = -Infinity;

  constructor(
    private readonly options: { readonly stepPauseMs: number },
    private readonly dependencies: {
      readonly clock: Clock;
      readonly scheduler: Scheduler;
      /** True while the process is about to reach its memory limit. Default: it never is. */
      readonly isMemoryFull?: () => boolean;
    },
  ) {}

  /** Called for the writes and reads that reach the applier. */
  recordRequests(count = 1): void {
    const now = this.dependencies.clock.now();
    this.#busyUntil = Math.min(
      Math.max(this.#busyUntil, now) + count * BUSY_MS_PER_REQUEST,
      now + BUSY_MS_MAX,
    );
  }

  /** The pause before a job's next step: `stepPauseMs` while the member is busy, and 0 while it is idle. */
  get pauseMs(): number {
    return this.dependencies.clock.now() < this.#busyUntil ? this.options.stepPauseMs : 0;
  }

  /**
   * Returns the pause before the next step of a job that reads the whole state, such as a hash or a snapshot.
   * While memory is nearly full, all such jobs share one schedule. Each call then reserves the next free slot
   * in that schedule.
   */
  reserveBulkPauseMs(): number {
    const { clock, isMemoryFull } = this.dependencies;
    if (isMemoryFull?.() !== true) return this.pauseMs;
    const now = clock.now();
    this.#lastReservedStepAt = Math.max(this.#lastReservedStepAt, now) + LOW_MEMORY_STEP_INTERVAL_MS;
    return this.#lastReservedStepAt - now;
  }

  /** Runs the next step of a job after a pause, in an event loop turn of its own. */
  scheduleStep(step: () => void, pauseMs = this.pauseMs): Timer {
    if (pauseMs > 0) return this.dependencies.clock.setTimer(pauseMs, step);
    // Without a pause, use the scheduler instead of a timer. A timer would take at least a millisecond, as
    // long as the step itself.
    let isCancelled = false;
    this.dependencies.scheduler.post(() => isCancelled || step());
    return { cancel: () => void (isCancelled = true) };
  }
}
