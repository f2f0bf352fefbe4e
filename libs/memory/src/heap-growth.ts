import { setAlignedInterval, type Clock } from "@quorate/base";
import { CPU_SAMPLE_MS, type QuietMs } from "./quiet-time";

/**
 * How much a heap may grow before V8's next full collection, in percent. A busy process needs the large
 * value, or it would collect several times a second. With that value, the heap of a quiet process would grow
 * beyond the size up to which `GcScheduler` collects it routinely.
 */
const GROWTH_PERCENT = { busy: 300, quiet: 40 };
const QUIET_AFTER_MS = 60_000;

export interface HeapGrowthDependencies {
  readonly clock: Clock;
  readonly quietMs: QuietMs;
  /** V8 reads the value at the end of each full collection. */
  readonly setGrowthPercent: (percent: number) => void;
}

/** Lets the heaps of a process grow far only while it is busy. Runs until the process ends. */
export function adaptHeapGrowth({ clock, quietMs, setGrowthPercent }: HeapGrowthDependencies): void {
  let percent = GROWTH_PERCENT.busy;
  setGrowthPercent(percent);
  setAlignedInterval(clock, CPU_SAMPLE_MS, () => {
    const targetPercent = GROWTH_PERCENT[quietMs() < QUIET_AFTER_MS ? "busy" : "quiet"];
    if (targetPercent !== percent) setGrowthPercent(targetPercent);
    percent = targetPercent;
  });
}
