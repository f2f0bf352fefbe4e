import { backgroundClock, everyBeat, type Clock } from "@quorate/base";

export const BEAT_MS = 1000;
/** A process is busy if it has used this share of a core within one beat. */
const BUSY_SHARE = 0.25;

/** Tells for how many milliseconds the process has not been busy. Saving memory costs speed, so it waits for a quiet time. */
export type QuietMs = () => number;

/**
 * Measures until the process ends. The start counts as busy.
 *
 * @param processorMs The processor time of all threads so far.
 */
export function measureQuietTime(clock: Clock, processorMs: () => number): QuietMs {
  let usedMs = processorMs();
  let busyAt = clock.now();
  everyBeat(clock, BEAT_MS, () => {
    const usedBeforeMs = usedMs;
    usedMs = processorMs();
    if (usedMs - usedBeforeMs >= BUSY_SHARE * BEAT_MS) busyAt = clock.now();
  });
  return () => clock.now() - busyAt;
}

let ofProcess: QuietMs | undefined;

/** The first call begins the measurement. */
export function quietTimeOfProcess(): QuietMs {
  return (ofProcess ??= measureQuietTime(backgroundClock, () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }));
}
