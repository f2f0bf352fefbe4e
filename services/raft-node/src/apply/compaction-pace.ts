/**
 * Decides when a member deletes the next rows of a compaction.
 *
 * All members apply a compaction at the same moment. If all of them deleted its rows at once and at full
 * speed, no member would be left to serve the writes of that moment quickly. So a member that takes writes
 * waits for a random delay, and then spends only a small share of its time on the rows. It hurries if
 * somebody needs the result.
 */
import type { StoreCondition } from "@quorate/state-machine";

export interface CompactionPaceOptions {
  /** The storage quota in bytes. `Infinity` means no quota. */
  readonly quotaBytes: number;
  /**
   * A number from 0 to 1 that differs between members. This member delays the start of a compaction by this
   * fraction of `START_SPREAD_MS`.
   */
  readonly phase: number;
}

/** The members' start times for a compaction are spread over this many milliseconds. */
const START_SPREAD_MS = 5000;
/** The pause after a step is this multiple of the step's duration. */
const PAUSE_PER_STEP_DURATION = 15;
/**
 * After this time a throttled compaction deletes its remaining rows at full speed, so that a member never
 * falls behind permanently.
 */
const THROTTLED_DURATION_MS_MAX = 60_000;
/** A member that has applied nothing for this long is idle, and compacts at full speed. */
const IDLE_MS = 500;
/**
 * Above this fraction of the quota, compaction runs at full speed: freeing space matters more than latency.
 */
const FULL_SPEED_QUOTA_FRACTION = 0.5;

/**
 * Paces the physical compaction, as `CompactionPaceOptions` describes. All times are monotonic milliseconds.
 */
export class CompactionPace {
  #compactionStartedAt = -Infinity;
  #nextStepAt = -Infinity;
  #lastAppliedAt = -Infinity;

  constructor(private readonly options: CompactionPaceOptions) {}

  recordApply(now: number): void {
    this.#lastAppliedAt = now;
  }

  /**
   * Starts the pacing of a new compaction. If an earlier compaction is still unfinished, this method isn't
   * called, and the new compaction continues on the earlier schedule.
   */
  startPacing(now: number): void {
    this.#compactionStartedAt = now;
    this.#nextStepAt = now + this.options.phase * START_SPREAD_MS;
  }

  recordStep(startedAt: number, now: number): void {
    this.#nextStepAt = now + PAUSE_PER_STEP_DURATION * (now - startedAt);
  }

  /**
   * Returns how long to wait before the next compaction step, or before calling this method again. Returns
   * `undefined` if the compaction should run at full speed.
   */
  waitMs(now: number, { storedBytes, alarms, reliefRevision }: StoreCondition): number | undefined {
    const needsSpace =
      storedBytes > FULL_SPEED_QUOTA_FRACTION * this.options.quotaBytes ||
      alarms.length > 0 ||
      reliefRevision !== undefined;
    const fullSpeedAt = Math.min(
      this.#compactionStartedAt + THROTTLED_DURATION_MS_MAX,
      this.#lastAppliedAt + IDLE_MS,
    );
    if (needsSpace || now >= fullSpeedAt) return undefined;
    return Math.max(0, Math.min(this.#nextStepAt, fullSpeedAt) - now);
  }
}
