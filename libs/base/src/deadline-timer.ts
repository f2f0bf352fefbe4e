import type { Clock, Instant, Timer } from "./clock";

/**
 * One timer for any number of deadlines. It calls back at the earliest of them and forgets the others, so the callback looks
 * for expired items and sets the next deadline.
 */
export class DeadlineTimer {
  #timer: Timer | undefined;
  #at: Instant = Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly expired: () => void,
  ) {}

  /** Calls back at `at`, but not before `spacingMs` from now, so that close deadlines share a callback. */
  setBy(at: Instant, spacingMs = 0): void {
    const due = Math.max(at, this.clock.now() + spacingMs);
    if (due >= this.#at) return;
    this.#timer?.cancel();
    this.#at = due;
    this.#timer = this.clock.setTimer(due - this.clock.now(), () => {
      this.#at = Infinity;
      this.#timer = undefined;
      this.expired();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#at = Infinity;
  }
}
