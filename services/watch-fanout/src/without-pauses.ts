import type { Clock } from "@quorate/base";

/**
 * Returns a clock that doesn't count the time during which this process was paused. A paused process receives
 * no messages. With the real clock, the fan-out would afterwards consider all its subscribers and nodes
 * unresponsive, and end streams that are intact.
 *
 * @param readIntervalMs The caller must read the clock at least this often. Only whole multiples of this
 *   interval are left out, so timers that are aligned to it still fire together.
 */
export function withoutPauses(clock: Clock, readIntervalMs: number): Clock {
  let lastReadAt = clock.now();
  let pausedMs = 0;
  return {
    now: (): number => {
      const now = clock.now();
      pausedMs += Math.max(0, Math.floor((now - lastReadAt) / readIntervalMs) - 1) * readIntervalMs;
      lastReadAt = now;
      return now - pausedMs;
    },
    setTimer: (delayMs, task) => clock.setTimer(delayMs, task),
  };
}
