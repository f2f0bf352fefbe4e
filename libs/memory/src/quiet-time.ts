import { backgroundClock, setAlignedInterval, type Clock } from "@quorate/base";

export const CPU_SAMPLE_MS = 1000;
/** A process is busy if its CPU usage within one sample reaches this fraction of a core. */
const BUSY_CPU_USAGE = 0.25;

/**
 * Returns for how many milliseconds the process has not been busy. Measures that save memory cost speed, so
 * they wait for a quiet period.
 */
export type QuietMs = () => number;

/**
 * Samples the CPU usage until the process exits. The start counts as busy.
 *
 * @param cpuTimeMs Returns the CPU time that all threads have used so far.
 */
export function measureQuietTime(clock: Clock, cpuTimeMs: () => number): QuietMs {
  let usedMs = cpuTimeMs();
  let busyAt = clock.now();
  setAlignedInterval(clock, CPU_SAMPLE_MS, () => {
    const usedBeforeMs = usedMs;
    usedMs = cpuTimeMs();
    if (usedMs - usedBeforeMs >= BUSY_CPU_USAGE * CPU_SAMPLE_MS) busyAt = clock.now();
  });
  return () => clock.now() - busyAt;
}

let processQuietMs: QuietMs | undefined;

/** Returns the {@link QuietMs} of this process. The first call starts the sampling. */
export function quietTimeOfProcess(): QuietMs {
  return (processQuietMs ??= measureQuietTime(backgroundClock, () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }));
}
