import type { Clock, Instant, Timer } from "./clock";

/**
 * A single timer for any number of deadlines. The timer fires at the earliest deadline and forgets the
 * others. So the callback must look for expired items, and set the next deadline.
 */
export class DeadlineTimer {
  #timer: Timer | undefined;
  #dueAt: Instant = Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly onExpiry: () => void,
  ) {}

  /**
   * Makes the timer fire by `deadline` at the latest, but not sooner than `spacingMs` from now, so that close
   * deadlines share a callback.
   */
  fireBy(deadline: Instant, spacingMs = 0): void {
    const dueAt = Math.max(deadline, this.clock.now() + spacingMs);
    if (dueAt >= this.#dueAt) return;
    this.#timer?.cancel();
    this.#dueAt = dueAt;
    this.#timer = this.clock.setTimer(dueAt - this.clock.now(), () => {
      this.#dueAt = Infinity;
      this.#timer = undefined;
      this.onExpiry();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#dueAt = Infinity;
  }
}
