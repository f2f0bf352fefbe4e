import type { Clock, Timer } from "./clock";

/** The longest delay that Node's timers support: 24.8 days. A longer one fires at once. */
const NODE_DELAY_MS_MAX = 2 ** 31 - 1;

/**
 * Runs `task` once, `delayMs` milliseconds from now, unless cancelled. Any delay works; `Infinity` means
 * never.
 */
export function startTimer(delayMs: number, task: () => void): Timer {
  if (delayMs > NODE_DELAY_MS_MAX) return startLongTimer(delayMs, task);
  const handle = setTimeout(task, Math.max(delayMs, 0)); // Node warns of a negative delay
  return { cancel: () => clearTimeout(handle) };
}

/** Resolves `delayMs` milliseconds from now, by `clock` or else by the system's time. Any delay works. */
export function pause(delayMs: number, clock?: Pick<Clock, "setTimer">): Promise<void> {
  return new Promise((resolve) => {
    if (clock === undefined) startTimer(delayMs, resolve);
    else clock.setTimer(delayMs, resolve);
  });
}

/**
 * Runs `task` once, when the clock reaches a multiple of `intervalMs`: after 0.5 to 1.5 intervals. This
 * coalesces timers, so that a thread wakes once for all tasks with this interval. Waking up costs more than
 * most of these tasks.
 */
export function setAlignedTimer(clock: Clock, intervalMs: number, task: () => void): Timer {
  const now = clock.now();
  return clock.setTimer(Math.ceil(Math.ceil(now / intervalMs + 0.5) * intervalMs - now), task);
}

/**
 * Runs `task` at each multiple of `intervalMs` until it is cancelled; see {@link setAlignedTimer}. Runs that
 * a pause of the process has missed are not made up.
 */
export function setAlignedInterval(clock: Clock, intervalMs: number, task: () => void): Timer {
  const tick = (): void => {
    timer = setAlignedTimer(clock, intervalMs, tick);
    task();
  };
  let timer = setAlignedTimer(clock, intervalMs, tick);
  return { cancel: () => timer.cancel() };
}

/** Waits in steps that Node's timers support. */
function startLongTimer(delayMs: number, task: () => void): Timer {
  const end = performance.now() + delayMs;
  const next = (): Timer => startTimer(end - performance.now(), task);
  let timer: Timer = startTimer(NODE_DELAY_MS_MAX, () => (timer = next()));
  return { cancel: () => timer.cancel() };
}
