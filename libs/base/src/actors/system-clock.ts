import { startTimer } from "../timers";
import type { Clock, Scheduler } from "../clock";

/** Real monotonic time. Changes of the wall clock don't affect it. */
export const systemClock: Clock = {
  now: () => performance.now(),
  setTimer: startTimer,
};

/**
 * Like `systemClock`, but its timers are unreferenced: they don't keep the thread alive. Use it only for
 * delays of at most a minute.
 */
export const backgroundClock: Clock = {
  now: () => systemClock.now(),
  setTimer(milliseconds, task) {
    // eslint-disable-next-line no-restricted-syntax -- the delays are at most a minute
    const timer = setTimeout(task, milliseconds).unref();
    return { cancel: () => clearTimeout(timer) };
  },
};

/**
 * Runs a task with `setImmediate`, after pending I/O. So the task can handle all events of one event loop
 * iteration as a batch.
 */
export const systemScheduler: Scheduler = { post: (task) => void setImmediate(task) };

/**
 * Runs a task with `process.nextTick`, right after the current callback. That saves an event loop iteration,
 * but no I/O is handled in between.
 */
export const nextTickScheduler: Scheduler = { post: (task) => process.nextTick(task) };
