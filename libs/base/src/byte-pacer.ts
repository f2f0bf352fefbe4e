import type { Instant } from "./clock";

/**
 * Limits the rate of a transfer, in bytes per second, by delaying its steps. A slow step earns no credit, so
 * no burst follows it.
 */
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
   * Charges a step of the transfer against the rate.
   *
   * @param bytes The size of the step. Negative to correct an earlier step that was smaller than charged.
   * @param msMin The least delay that the step causes, however few bytes it has.
   */
  charge(bytes: number, now: Instant, msMin = -Infinity): void {
    this.#dueAt = Math.max(this.#dueAt + Math.max((1000 * bytes) / this.bytesPerSecond, msMin), now);
  }

  /** Returns the time until the next step may begin. */
  waitMs(now: Instant): number {
    return Math.max(0, this.#dueAt - now);
  }
}
