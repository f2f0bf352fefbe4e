import { startTimer } from "../timers";
import type { Clock, Scheduler } from "../clock";

/** Real monotonic time. Changes of the wall clock don't affect it. */
export const systemClock: Clock = {
  now: () => performance.now(),
  setTimer: startTimer,
};

/** The same for times of at most a minute, but its timers let a thread end. */
export const backgroundClock: Clock = {
  now: () => systemClock.now(),
  setTimer(milliseconds, fire) {
    // eslint-disable-next-line no-restricted-syntax -- the times are at most a minute
    const timer = setTimeout(fire, milliseconds).unref();
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Runs a task after pending I/O was handled. So all events of one poll of the event loop share a turn. */
export const systemScheduler: Scheduler = { post: (task) => void setImmediate(task) };

/** Runs a task as soon as the present event is handled. That saves a turn of the event loop, but no I/O comes between. */
export const promptScheduler: Scheduler = { post: (task) => process.nextTick(task) };
