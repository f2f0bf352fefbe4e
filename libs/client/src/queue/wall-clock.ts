import type { Clock } from "@quorate/base";

const epochOffsetByClock = new WeakMap<Clock, number>();

/**
 * Returns a function that gives the milliseconds since 1970. If a test passes its own clock, time advances
 * with that clock, and all clients that share the clock see the same time.
 */
export function createWallClock(clock: Clock | undefined): () => number {
  if (clock === undefined) return Date.now;
  const epochOffsetMs = epochOffsetByClock.getOrInsert(clock, Date.now() - clock.now());
  return () => epochOffsetMs + clock.now();
}
