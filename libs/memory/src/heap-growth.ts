import { setAlignedInterval, type Clock } from "@quorate/base";
import { CPU_SAMPLE_MS, type QuietMs } from "./quiet-time";

/**
 * How much a heap may grow before V8's next full garbage collection, in percent. A busy process needs the
 * large value, or V8 would collect several times a second. A quiet process needs the small value, or its heap
 * would grow too large for the routine collections of `GcScheduler`.
 */
const GROWTH_PERCENT = { busy: 300, quiet: 40 };
/** A process counts as quiet once its CPU usage has been low for this long. */
const QUIET_AFTER_MS = 60_000;

export interface HeapGrowthDependencies {
  readonly clock: Clock;
  /** Returns the milliseconds since the process was last busy. */
  readonly quietMs: QuietMs;
  /** Sets V8's heap growth limit. V8 reads the value at the end of each full garbage collection. */
  readonly setGrowthPercent: (percent: number) => void;
}

/**
 * Sets V8's heap growth limit to a high value while the process is busy, and to a low value while it is
 * quiet. Runs until the process ends.
 */
export function adaptHeapGrowth({ clock, quietMs, setGrowthPercent }: HeapGrowthDependencies): void {
  let currentGrowthPercent = GROWTH_PERCENT.busy;
  setGrowthPercent(currentGrowthPercent);
  setAlignedInterval(clock, CPU_SAMPLE_MS, () => {
    const targetPercent = GROWTH_PERCENT[quietMs() < QUIET_AFTER_MS ? "busy" : "quiet"];
    if (targetPercent !== currentGrowthPercent) setGrowthPercent(targetPercent);
    currentGrowthPercent = targetPercent;
  });
}
