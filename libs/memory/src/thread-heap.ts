import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { backgroundClock } from "@quorate/base";
import { GcScheduler, type GcKind, type GcSchedulerOptions } from "./gc-scheduler";
import { SharedMemoryStats, type ThreadName } from "./shared-memory-stats";

/** The budget of a process, which Node passes as environment data to every thread that starts later. */
interface SharedBudget extends GcSchedulerOptions {
  readonly statsBuffer: SharedArrayBuffer;
}

const SHARED_BUDGET = "quorate memory budget";

const GC_OPTIONS = {
  young: { type: "minor" },
  all: undefined,
  shrink: { type: "major", flavor: "last-resort" },
} as const;

export function shareBudget(
  { garbageBytes, shrinkAfterMs }: GcSchedulerOptions,
  stats: SharedMemoryStats,
): void {
  setEnvironmentData(SHARED_BUDGET, {
    garbageBytes,
    shrinkAfterMs,
    statsBuffer: stats.memory,
  } satisfies SharedBudget);
}

/** Keeps the heap of this thread within the budget of its process, if that has one. */
export function startGcScheduler(thread: ThreadName, onChecked?: () => void): GcScheduler | undefined {
  const budget = getEnvironmentData(SHARED_BUDGET) as SharedBudget | undefined;
  if (budget === undefined) return undefined;
  const stats = new SharedMemoryStats(budget.statsBuffer);
  const scheduler = new GcScheduler(budget, {
    clock: backgroundClock,
    measure: () => {
      const heap = getHeapStatistics();
      stats.record(thread, heap.total_physical_size, heap.external_memory);
      return { objectBytes: heap.used_heap_size, bufferBytes: heap.external_memory };
    },
    collect,
    hasCollectedAll: fullCollectionProbe(),
    headroomBytes: () => stats.headroomBytes,
    ...(onChecked !== undefined && { onChecked }),
  });
  scheduler.start();
  return scheduler;
}

/**
 * Returns a function that says whether there was a full collection since its last call. V8 puts a new symbol
 * among the old objects, so only a full collection clears a weak reference to it.
 */
export function fullCollectionProbe(): () => boolean {
  let reference = new WeakRef(Symbol());
  return () => {
    const isCleared = reference.deref() === undefined;
    reference = new WeakRef(Symbol());
    return isCleared;
  };
}

type Collector = (options?: (typeof GC_OPTIONS)[GcKind]) => void;

let collector = (globalThis as { gc?: Collector }).gc;

function collect(collection: GcKind): void {
  if (collector === undefined) {
    // The flag is reset at once, because V8 refuses precompiled modules while a flag is changed. If another
    // thread resets it too early, the next call tries again.
    setFlagsFromString("--expose-gc");
    collector = runInNewContext("globalThis.gc") as Collector | undefined;
    setFlagsFromString("--no-expose-gc");
  }
  const options = GC_OPTIONS[collection];
  if (options === undefined) collector?.();
  else collector?.(options);
}
