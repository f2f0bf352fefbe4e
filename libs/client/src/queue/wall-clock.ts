import type { Clock } from "@quorate/base";

const offsets = new WeakMap<Clock, number>();

/** Returns a function that tells the milliseconds since 1970. With the clock of a test, they pass on that clock, alike for all its clients. */
export function wallClockOf(clock: Clock | undefined): () => number {
  if (clock === undefined) return Date.now;
  const offset = offsets.getOrInsert(clock, Date.now() - clock.now());
  return () => offset + clock.now();
}
