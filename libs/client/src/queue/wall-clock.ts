import type { Clock } from "@quorate/base";

const offsets = new WeakMap<Clock, number>();

/**
 * Returns a function that gives the milliseconds since 1970. With a test's clock, time passes on that clock,
 * and is the same for all its clients.
 */
export function createWallClock(clock: Clock | undefined): () => number {
  if (clock === undefined) return Date.now;
  const offset = offsets.getOrInsert(clock, Date.now() - clock.now());
  return () => offset + clock.now();
}
