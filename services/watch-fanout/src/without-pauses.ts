import type { Clock } from "@quorate/base";

/**
 * Returns a clock that leaves out the time in which this process was paused. A paused process receives
 * nothing. By the real clock it would then consider all its subscribers and nodes unresponsive, and end
 * streams that are intact.
 *
 * @param beatMs The clock must be read at least this often. It leaves out whole multiples of this interval,
 *   so timers aligned to it still fire together.
 */
export function withoutPauses(clock: Clock, beatMs: number): Clock {
  let readAt = clock.now();
  let pausedMs = 0;
  return {
    now: (): number => {
      const now = clock.now();
      pausedMs += Math.max(0, Math.floor((now - readAt) / beatMs) - 1) * beatMs;
      readAt = now;
      return now - pausedMs;
    },
    setTimer: (delayMs, task) => clock.setTimer(delayMs, task),
  };
}
