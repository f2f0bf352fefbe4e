import type { Instant } from "./clock";

/** Spaces the steps of a transfer so that it keeps a rate of bytes. Time that a slow step has lost is not made up by a burst. */
export class BytePacer {
  /** When the next step may begin. */
  #dueAt: Instant;

  /** @param bytesPerSecond `Infinity` means no limit. */
  constructor(
    private readonly bytesPerSecond: number,
    startedAt: Instant,
  ) {
    this.#dueAt = startedAt;
  }

  /**
   * Counts a step.
   *
   * @param bytes Negative if an earlier step was smaller than counted.
   * @param msMin The step takes at least this long, however few bytes it has.
   */
  count(bytes: number, now: Instant, msMin = -Infinity): void {
    this.#dueAt = Math.max(this.#dueAt + Math.max((1000 * bytes) / this.bytesPerSecond, msMin), now);
  }

  /** Returns the time until the next step may begin. */
  waitMs(now: Instant): number {
    return Math.max(0, this.#dueAt - now);
  }
}
