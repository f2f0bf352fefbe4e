import type { Clock } from "@quorate/base";

/**
 * The system time, for schedules and backup names. The system time may jump, so it must not be used to
 * measure delays.
 */
export interface WallClock {
  /** Milliseconds since 1970. */
  wallNow(): number;
}

export const systemWallClock: WallClock = { wallNow: () => Date.now() };

/**
 * The smallest change of the system time that counts as a jump, in milliseconds. A smaller change is a normal
 * clock correction.
 */
const CLOCK_JUMP_MS_MIN = 10_000;

/** Detects jumps of the system time by comparing it with the monotonic clock. */
export class ClockJumpDetector {
  #wallClockOffsetMs: number;

  constructor(private readonly dependencies: { readonly clock: Clock; readonly wall: WallClock }) {
    this.#wallClockOffsetMs = this.#measureOffsetMs();
  }

  /**
   * Returns how far the system time has jumped since the last call, in milliseconds. The result is negative
   * for a jump backwards, and 0 if there was no jump.
   */
  measure(): number {
    const previousOffsetMs = this.#wallClockOffsetMs;
    this.#wallClockOffsetMs = this.#measureOffsetMs();
    const jumpedMs = Math.round(this.#wallClockOffsetMs - previousOffsetMs);
    return Math.abs(jumpedMs) < CLOCK_JUMP_MS_MIN ? 0 : jumpedMs;
  }

  #measureOffsetMs(): number {
    const { clock, wall } = this.dependencies;
    return wall.wallNow() - clock.now();
  }
}
