import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { backgroundClock } from "@quorate/base";
import { GcScheduler, type GcKind, type GcSchedulerOptions } from "./gc-scheduler";
import { SharedMemoryStats, type ThreadName } from "./shared-memory-stats";

/** The budget of a process, which Node passes as environment data to every thread that starts later. */
interface SharedBudget extends GcSchedulerOptions {
  /** The shared memory behind the process's `SharedMemoryStats`. */
  readonly statsBuffer: SharedArrayBuffer;
}

const SHARED_BUDGET_KEY = "quorate memory budget";

/** The argument of V8's `gc()` function for each kind of collection. */
const GC_OPTIONS = {
  young: { type: "minor" },
  all: undefined,
  shrink: { type: "major", flavor: "last-resort" },
} as const;

/**
 * Makes the garbage budget and the shared statistics available to this thread and to all threads that start
 * later.
 */
export function shareBudget(
  { garbageBytes, shrinkAfterMs }: GcSchedulerOptions,
  stats: SharedMemoryStats,
): void {
  setEnvironmentData(SHARED_BUDGET_KEY, {
    garbageBytes,
    shrinkAfterMs,
    statsBuffer: stats.memory,
  } satisfies SharedBudget);
}

/**
 * Starts a scheduler of garbage collections that keeps this thread's heap within the process's memory budget.
 * Returns `undefined` if the process has no budget.
 */
export function startGcScheduler(thread: ThreadName, onChecked?: () => void): GcScheduler | undefined {
  const budget = getEnvironmentData(SHARED_BUDGET_KEY) as SharedBudget | undefined;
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
    hasFullGcRun: fullCollectionProbe(),
    headroomBytes: () => stats.headroomBytes,
    ...(onChecked !== undefined && { onChecked }),
  });
  scheduler.start();
  return scheduler;
}

/**
 * Returns a function that reports whether a full garbage collection has run since its last call. V8 allocates
 * a new symbol in the old generation, so only a full collection clears a weak reference to the symbol.
 */
export function fullCollectionProbe(): () => boolean {
  let reference = new WeakRef(Symbol());
  return () => {
    const isCleared = reference.deref() === undefined;
    reference = new WeakRef(Symbol());
    return isCleared;
  };
}

type GcFunction = (options?: (typeof GC_OPTIONS)[GcKind]) => void;

let gcFunction = (globalThis as { gc?: GcFunction }).gc;

function collect(gcKind: GcKind): void {
  if (gcFunction === undefined) {
    // `--expose-gc` is reset at once, because V8 refuses precompiled modules while a flag is changed. Another
    // thread may reset the flag before this thread has got the `gc` function. The next call then tries again
    // to get it.
    setFlagsFromString("--expose-gc");
    gcFunction = runInNewContext("globalThis.gc") as GcFunction | undefined;
    setFlagsFromString("--no-expose-gc");
  }
  const options = GC_OPTIONS[gcKind];
  if (options === undefined) gcFunction?.();
  else gcFunction?.(options);
}
