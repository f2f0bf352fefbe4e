/**
 * Decides when a member deletes the next rows of a compaction.
 *
 * All members apply a compaction at the same moment. If all of them deleted its rows at once and at full speed, no member would be left to
 * serve the writes of that moment quickly. So a member that takes writes waits for a random delay, and then spends only a small share of
 * its time on the rows. It hurries if somebody needs the result.
 */
import type { StoreCondition } from "@quorate/state-machine";

export interface CompactionPaceOptions {
  /** May be `Infinity`. */
  readonly quotaBytes: number;
  /** From 0 to 1, and different for each member. It chooses this member's time to begin. */
  readonly phase: number;
}

/** Members begin within so many milliseconds. */
const SPREAD_MS = 5000;
/** The pause after a step is so many times as long as the step. */
const PAUSE_FACTOR = 15;
/** After this time the rest is deleted at full speed, so that a member never falls behind for good. */
const PACED_MS_MAX = 60_000;
/** A member that has applied nothing for so long has no write to disturb. */
const IDLE_MS = 500;
/** Beyond this share of the quota, the room is worth more than the latency. */
const PACED_QUOTA_MAX = 0.5;

/** All times are monotonic milliseconds. */
export class CompactionPace {
  #begunAt = -Infinity;
  #nextStepAt = -Infinity;
  #appliedAt = -Infinity;

  constructor(private readonly options: CompactionPaceOptions) {}

  applied(now: number): void {
    this.#appliedAt = now;
  }

  /** Called for a compaction that finds the last one finished. A later one that meets unfinished work gets no time of its own. */
  begin(now: number): void {
    this.#begunAt = now;
    this.#nextStepAt = now + this.options.phase * SPREAD_MS;
  }

  stepped(startedAt: number, now: number): void {
    this.#nextStepAt = now + PAUSE_FACTOR * (now - startedAt);
  }

  /** Returns the time until the next step, or until this is to be asked again. `undefined`: work at full speed. */
  waitMs(now: number, { storedBytes, alarms, reliefRevision }: StoreCondition): number | undefined {
    const needsRoom =
      storedBytes > PACED_QUOTA_MAX * this.options.quotaBytes ||
      alarms.length > 0 ||
      reliefRevision !== undefined;
    const hurriesAt = Math.min(this.#begunAt + PACED_MS_MAX, this.#appliedAt + IDLE_MS);
    if (needsRoom || now >= hurriesAt) return undefined;
    return Math.max(0, Math.min(this.#nextStepAt, hurriesAt) - now);
  }
}
