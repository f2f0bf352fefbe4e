import { backgroundClock, setAlignedInterval, type Clock } from "@quorate/base";

/** The interval at which the CPU usage is sampled. */
export const CPU_SAMPLE_MS = 1000;
/** A process is busy if its CPU usage within one sample reaches this fraction of a core. */
const BUSY_CPU_USAGE = 0.25;

/**
 * Returns how many milliseconds have passed since the process was last busy. Actions that save memory slow
 * the process down, so they wait for a quiet period.
 */
export type QuietMs = () => number;

/**
 * Samples the CPU usage until the process exits, and returns a function that reports the time since the
 * process was last busy. The process counts as busy at the time of this call.
 *
 * @param cpuTimeMs Returns the CPU time that all threads have used so far.
 */
export function measureQuietTime(clock: Clock, cpuTimeMs: () => number): QuietMs {
  let totalCpuMs = cpuTimeMs();
  let lastBusyAt = clock.now();
  setAlignedInterval(clock, CPU_SAMPLE_MS, () => {
    const previousTotalCpuMs = totalCpuMs;
    totalCpuMs = cpuTimeMs();
    if (totalCpuMs - previousTotalCpuMs >= BUSY_CPU_USAGE * CPU_SAMPLE_MS) lastBusyAt = clock.now();
  });
  return () => clock.now() - lastBusyAt;
}

let processQuietMs: QuietMs | undefined;

/** Returns the {@link QuietMs} of this process. The first call starts the sampling. */
export function quietTimeOfProcess(): QuietMs {
  return (processQuietMs ??= measureQuietTime(backgroundClock, () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }));
}
