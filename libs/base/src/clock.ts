/** A monotonic timestamp from a `Clock`, in milliseconds. It is never wall-clock time. */
export type Instant = number;

/**
 * Monotonic time and timers. All code that waits is given a clock as a dependency. The deterministic state
 * machines, such as the Raft core, use no clock.
 */
export interface Clock {
  /** Milliseconds since an arbitrary start. Never goes back, and isn't wall-clock time. */
  now(): number;
  /** Runs `task` once, `delayMs` milliseconds (0 or more) from now, unless cancelled. */
  setTimer(delayMs: number, task: () => void): Timer;
}

export interface Timer {
  /** Cancels the timer. This is idempotent, and does nothing after the task has run. */
  cancel(): void;
}

/** Runs tasks asynchronously, each as a separate callback, in the order in which they were posted. */
export interface Scheduler {
  post(task: () => void): void;
}
