import { everyBeat, type Clock } from "@quorate/base";

/**
 * How much a heap may grow before V8's next full collection, in percent. A busy process needs the large value, or it would collect several
 * times a second. With that value, the heap of a quiet process would grow beyond the size up to which `HeapKeeper` collects it routinely.
 */
const GROWTH_PERCENT = { busy: 300, quiet: 40 };
const BEAT_MS = 1000;
/** A process is busy if it has used this share of a core within one beat. */
const BUSY_SHARE = 0.25;
const QUIET_AFTER_MS = 60_000;

export interface HeapGrowthDependencies {
  readonly clock: Clock;
  /** The processor time of all threads so far. */
  readonly processorMs: () => number;
  /** V8 reads the value at the end of each full collection. */
  readonly setGrowthPercent: (percent: number) => void;
}

/** Lets the heaps of a process grow far only while it is busy. Runs until the process ends. */
export function adaptHeapGrowth({ clock, processorMs, setGrowthPercent }: HeapGrowthDependencies): void {
  let usedMs = processorMs();
  let busyAt = clock.now();
  let percent = GROWTH_PERCENT.busy;
  setGrowthPercent(percent);
  everyBeat(clock, BEAT_MS, () => {
    const usedBeforeMs = usedMs;
    usedMs = processorMs();
    if (usedMs - usedBeforeMs >= BUSY_SHARE * BEAT_MS) busyAt = clock.now();
    const wanted = GROWTH_PERCENT[clock.now() - busyAt < QUIET_AFTER_MS ? "busy" : "quiet"];
    if (wanted !== percent) setGrowthPercent(wanted);
    percent = wanted;
  });
}
