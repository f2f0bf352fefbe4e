import type { Instant } from "./clock";

/**
 * Limits the rate of a transfer, in bytes per second, by delaying its steps. Unused time is not saved up, so
 * a slow step is not followed by a burst.
 */
export class BytePacer {
  /** The earliest time at which the transfer's next step may begin. */
  #nextStepAt: Instant;

  /** @param bytesPerSecond `Infinity` means no limit. */
  constructor(
    private readonly bytesPerSecond: number,
    startedAt: Instant,
  ) {
    this.#nextStepAt = startedAt;
  }

  /**
   * Accounts for a step of the transfer, which delays the next step according to the rate.
   *
   * @param bytes The size of the step. A negative value corrects an earlier step that turned out smaller than
   *   was accounted for.
   * @param delayMsMin The minimum delay that the step causes, however few bytes it has.
   */
  charge(bytes: number, now: Instant, delayMsMin = -Infinity): void {
    this.#nextStepAt = Math.max(
      this.#nextStepAt + Math.max((1000 * bytes) / this.bytesPerSecond, delayMsMin),
      now,
    );
  }

  /** Returns the time until the next step may begin. */
  waitMs(now: Instant): number {
    return Math.max(0, this.#nextStepAt - now);
  }
}
