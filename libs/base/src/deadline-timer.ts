import type { Clock, Instant, Timer } from "./clock";

/**
 * One timer for any number of deadlines. It calls back at the earliest of them and forgets the others, so the
 * callback looks for expired items and sets the next deadline.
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
    const due = Math.max(deadline, this.clock.now() + spacingMs);
    if (due >= this.#dueAt) return;
    this.#timer?.cancel();
    this.#dueAt = due;
    this.#timer = this.clock.setTimer(due - this.clock.now(), () => {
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
