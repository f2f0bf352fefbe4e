import type { Clock, Timer } from "./clock";

/**
 * The longest delay that Node's timers support: 2^31-1 ms, or 24.8 days. A timer with a longer delay fires at
 * once.
 */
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

/**
 * Resolves `delayMs` milliseconds from now, measured by `clock` or else by the system's timers. The delay may
 * exceed Node's limit of 24.8 days.
 */
export function pause(delayMs: number, clock?: Pick<Clock, "setTimer">): Promise<void> {
  return new Promise((resolve) => {
    if (clock === undefined) startTimer(delayMs, resolve);
    else clock.setTimer(delayMs, resolve);
  });
}

/**
 * Runs `task` once, when the clock reaches a multiple of `intervalMs`. The multiple is chosen to lie 0.5 to
 * 1.5 intervals from now. This coalesces timers, so that a thread wakes only once for all tasks with the same
 * interval. Waking the thread costs more than most of these tasks.
 */
export function setAlignedTimer(clock: Clock, intervalMs: number, task: () => void): Timer {
  const now = clock.now();
  return clock.setTimer(Math.ceil(Math.ceil(now / intervalMs + 0.5) * intervalMs - now), task);
}

/**
 * Runs `task` at each multiple of `intervalMs` until it is cancelled; see {@link setAlignedTimer}. Runs that
 * were missed while the process was paused are skipped.
 */
export function setAlignedInterval(clock: Clock, intervalMs: number, task: () => void): Timer {
  const tick = (): void => {
    timer = setAlignedTimer(clock, intervalMs, tick);
    task();
  };
  let timer = setAlignedTimer(clock, intervalMs, tick);
  return { cancel: () => timer.cancel() };
}

/** Starts a timer whose delay exceeds Node's limit, by chaining several shorter timers. */
function startLongTimer(delayMs: number, task: () => void): Timer {
  const dueAt = performance.now() + delayMs;
  const startRemainingTimer = (): Timer => startTimer(dueAt - performance.now(), task);
  let timer: Timer = startTimer(NODE_DELAY_MS_MAX, () => (timer = startRemainingTimer()));
  return { cancel: () => timer.cancel() };
}
