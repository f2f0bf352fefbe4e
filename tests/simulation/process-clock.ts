import type { Timer, VirtualTime } from "@quorate/base";

/** The maximum time by which a timer may fire early, in milliseconds, because of rounding. */
const ROUNDING_MS = 1e-6;
/** The shortest timer. A loop that waits for a time must make progress, even if rounding delays that time. */
const TIMER_MS_MIN = 0.001;

interface PendingTimer {
  /** When the timer is due, in the time of this clock. */
  readonly at: number;
  readonly task: () => void;
  timer: Timer | undefined;
  cancelled: boolean;
}

/** The monotonic clock of one host. It may run too fast or too slow, or stop, but never goes back. */
export class ProcessClock {
  #rate = 1;
  #stalled = false;
  /** The values of both clocks at the last change. */
  #trueTimeAtChange = 0;
  #ownTimeAtChange = 0;
  #waiting: PendingTimer[] = [];

  constructor(private readonly time: VirtualTime) {}

  now(): number {
    if (this.#stalled) return this.#ownTimeAtChange;
    return this.#ownTimeAtChange + (this.time.now() - this.#trueTimeAtChange) * this.#rate;
  }

  /** @param rate For example 1.2 for a clock that is 20% too fast. */
  setRate(rate: number): void {
    this.#rebase();
    this.#rate = rate;
  }

  /** Stops the clock. Timers wait, but messages are still handled. */
  stall(): void {
    this.#rebase();
    this.#stalled = true;
  }

  unstall(): void {
    if (!this.#stalled) return;
    this.#rebase();
    this.#stalled = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const due of waiting) this.#wait(due);
  }

  setTimer(delayMs: number, task: () => void): Timer {
    const due: PendingTimer = {
      at: this.now() + Math.max(0, delayMs),
      task,
      timer: undefined,
      cancelled: false,
    };
    // A task without delay isn't a timer, and runs even if the clock is stopped.
    if (delayMs <= 0) due.timer = this.time.setTimer(0, task);
    else this.#wait(due);
    return {
      cancel: () => {
        due.cancelled = true;
        due.timer?.cancel();
      },
    };
  }

  #wait(due: PendingTimer): void {
    if (due.cancelled) return;
    const delayMs = Math.max(TIMER_MS_MIN, (due.at - this.now()) / this.#rate);
    due.timer = this.time.setTimer(delayMs, () => {
      if (this.#stalled) this.#waiting.push(due);
      else if (this.now() < due.at - ROUNDING_MS) this.#wait(due);
      else due.task();
    });
  }

  #rebase(): void {
    this.#ownTimeAtChange = this.now();
    this.#trueTimeAtChange = this.time.now();
  }
}
