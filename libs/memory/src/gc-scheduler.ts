import { setAlignedTimer, type Clock } from "@quorate/base";

export interface GcSchedulerOptions {
  /** How many bytes of garbage a thread may hold when memory is scarce. */
  readonly garbageBytes: number;
  /**
   * How long a thread must be idle before its heap is shrunk. See `MemoryBudget`. Default: {@link IDLE_MS}.
   */
  readonly shrinkAfterMs?: number | undefined;
}

/** The memory that a thread uses, garbage included. */
export interface HeapUsage {
  /** The bytes of JavaScript objects on V8's heap. */
  readonly objectBytes: number;
  /** The bytes of buffers, which lie outside V8's heap. */
  readonly bufferBytes: number;
}

/**
 * The kind of a garbage collection.
 * - "young": a minor collection, of the young generation.
 * - "all": a full collection. V8 then drops much of its optimized code, which takes about a second of CPU
 *   time to compile again.
 * - "shrink": like "all", and the free pages go back to the system.
 */
export type GcKind = "young" | "all" | "shrink";

export interface GcSchedulerDependencies {
  readonly clock: Clock;
  /** Returns the thread's current memory usage. */
  readonly measure: () => HeapUsage;
  /** Forces a garbage collection. */
  readonly collect: (gcKind: GcKind) => void;
  /**
   * Returns whether a full garbage collection has run since the last call, including one that V8 started
   * itself.
   */
  readonly hasFullGcRun: () => boolean;
  /** Returns how much more the process may allocate before it is under memory pressure. */
  readonly headroomBytes: () => number;
  /** Called after each check of the heap. */
  readonly onChecked?: () => void;
}

/**
 * The interval between two checks of the heap. It is short while the heap grows fast, and longest in a
 * process with much headroom.
 */
const CHECK_INTERVAL_MS = { min: 4, usual: 128, max: 1000 };
/** The maximum rate at which a thread can produce garbage, in bytes per millisecond. */
const GROWTH_BYTES_PER_MS_MAX = 1024 * 1024;
/**
 * The largest fraction of its time that a thread spends in forced full collections, unless the process is
 * about to reach its limit.
 */
const FULL_GC_TIME_FRACTION_MAX = 0.25;
/** A thread that allocates less than {@link IDLE_ALLOCATION_BYTES_MAX} in this time is idle. */
const IDLE_MS = 2000;
const IDLE_ALLOCATION_BYTES_MAX = 1024 * 1024;
/**
 * How much a thread must have allocated since the last shrink before it shrinks again. Shrinking pauses the
 * thread.
 */
const ALLOCATED_BYTES_BEFORE_SHRINK = 8 * 1024 * 1024;
/**
 * The maximum size of a heap that the scheduler shrinks. Shrinking a larger heap would pause the thread for
 * too long, and V8 collects such a heap incrementally later.
 */
const SHRINKABLE_BYTES_MAX = 64 * 1024 * 1024;
/**
 * The interval of routine full garbage collections. Under a light load, V8 lets garbage pile up for half an
 * hour. So the scheduler collects a small heap at this interval, unless V8 has done so in the meantime. V8's
 * own collections are preferable, because they keep the optimized code.
 */
const ROUTINE_GC_INTERVAL_MS = 300_000;

/**
 * Forces garbage collections in one thread before its garbage exceeds the budget, and shrinks the heap once
 * the thread is idle. V8 alone lets each thread keep hundreds of MiB of garbage, mostly buffers. A hard heap
 * limit would not count buffers, and would crash the process.
 */
export class GcScheduler {
  #checkIntervalMs = CHECK_INTERVAL_MS.usual;
  #usedBytes: number;
  /**
   * The thread's lowest memory usage since the last minor garbage collection. Anything above this level may
   * be garbage.
   */
  #lowestBytesSinceYoungGc: number;
  #lowestBytesSinceFullGc: number;
  /**
   * The earliest time for the next forced full collection. It limits the share of time spent in such
   * collections.
   */
  #nextFullGcAt = -Infinity;
  #lastRoutineGcAt: number;
  #idleSince: number;
  #lastBusyAt: number;
  /** The bytes that the thread has allocated since `#idleSince`. */
  #recentlyAllocatedBytes = 0;
  /** What the thread has allocated in busy times since the heap was last shrunk. */
  #allocatedBytesSinceShrink = 0;

  constructor(
    private readonly options: GcSchedulerOptions,
    private readonly dependencies: GcSchedulerDependencies,
  ) {
    const initialBytes = totalBytes(dependencies.measure());
    this.#usedBytes = initialBytes;
    this.#lowestBytesSinceYoungGc = initialBytes;
    this.#lowestBytesSinceFullGc = initialBytes;
    const now = dependencies.clock.now();
    this.#lastRoutineGcAt = now;
    this.#idleSince = now;
    this.#lastBusyAt = now;
  }

  /** How much more the process may allocate before it is under memory pressure. Negative under pressure. */
  get headroomBytes(): number {
    return this.dependencies.headroomBytes();
  }

  /** Checks the heap periodically, until the thread exits. */
  start(): void {
    const { clock } = this.dependencies;
    const checkAndReschedule = (): void => {
      this.check();
      this.start();
    };
    if (this.#checkIntervalMs === CHECK_INTERVAL_MS.max)
      setAlignedTimer(clock, CHECK_INTERVAL_MS.max, checkAndReschedule);
    else clock.setTimer(this.#checkIntervalMs, checkAndReschedule);
  }

  /**
   * Measures the heap, and collects garbage if needed. Long synchronous work must call this itself, because
   * it blocks the timer.
   */
  check(): void {
    const usage = this.dependencies.measure();
    const growthBytes = totalBytes(usage) - this.#usedBytes;
    this.#usedBytes = totalBytes(usage);
    this.#adjustCheckInterval(Math.abs(growthBytes));
    const isHeapSmall = usage.objectBytes <= SHRINKABLE_BYTES_MAX;
    const shouldShrink = this.#isIdleAfterWork(growthBytes) && isHeapSmall;
    const isRoutineGcDue = this.#isRoutineGcDue() && isHeapSmall;
    if (isRoutineGcDue) this.#lastRoutineGcAt = this.dependencies.clock.now();
    if (shouldShrink) this.#collect("shrink");
    else if (isRoutineGcDue && !this.dependencies.hasFullGcRun()) this.#collect("all");
    else this.#collectIfOverBudget();
    this.dependencies.onChecked?.();
  }

  #adjustCheckInterval(usageChangeBytes: number): void {
    const { garbageBytes } = this.options;
    const safeIntervalMs = Math.min(
      CHECK_INTERVAL_MS.max,
      Math.max(CHECK_INTERVAL_MS.usual, this.#toleratedGarbageBytes() / GROWTH_BYTES_PER_MS_MAX),
    );
    if (usageChangeBytes > garbageBytes / 8)
      this.#checkIntervalMs = Math.max(CHECK_INTERVAL_MS.min, this.#checkIntervalMs / 4);
    else if (usageChangeBytes < garbageBytes / 32) this.#checkIntervalMs *= 2;
    this.#checkIntervalMs = Math.min(this.#checkIntervalMs, safeIntervalMs);
  }

  /**
   * Returns how many bytes of garbage are tolerated now. Garbage collections cost time, and objects that
   * survive two minor collections need a full collection. So garbage may fill a third of the process's memory
   * headroom.
   */
  #toleratedGarbageBytes(): number {
    return Math.max(this.options.garbageBytes, this.dependencies.headroomBytes() / 3);
  }

  #isRoutineGcDue(): boolean {
    return (
      this.#usedBytes - this.#lowestBytesSinceFullGc > IDLE_ALLOCATION_BYTES_MAX &&
      this.dependencies.clock.now() - this.#lastRoutineGcAt >= ROUTINE_GC_INTERVAL_MS
    );
  }

  #collectIfOverBudget(): void {
    const { clock, headroomBytes } = this.dependencies;
    const toleratedBytes = this.#toleratedGarbageBytes();
    // V8 may have collected garbage on its own.
    this.#lowestBytesSinceYoungGc = Math.min(this.#lowestBytesSinceYoungGc, this.#usedBytes);
    if (this.#usedBytes - this.#lowestBytesSinceYoungGc > toleratedBytes) this.#collect("young");
    this.#lowestBytesSinceFullGc = Math.min(this.#lowestBytesSinceFullGc, this.#usedBytes);
    const mayRunFullGc = clock.now() >= this.#nextFullGcAt || headroomBytes() < -this.options.garbageBytes;
    if (this.#lowestBytesSinceYoungGc - this.#lowestBytesSinceFullGc > toleratedBytes && mayRunFullGc)
      this.#collect("all");
  }

  #collect(gcKind: GcKind): void {
    const { clock, collect, measure } = this.dependencies;
    const startedAt = clock.now();
    collect(gcKind);
    this.#usedBytes = totalBytes(measure());
    this.#lowestBytesSinceYoungGc = this.#usedBytes;
    if (gcKind === "young") return;
    this.#lowestBytesSinceFullGc = this.#usedBytes;
    this.#lastRoutineGcAt = startedAt;
    // Resets the probe, so that its next call doesn't report this forced collection.
    this.dependencies.hasFullGcRun();
    if (gcKind === "shrink") this.#allocatedBytesSinceShrink = 0;
    this.#nextFullGcAt = startedAt + (clock.now() - startedAt) / FULL_GC_TIME_FRACTION_MAX;
  }

  #isIdleAfterWork(growthBytes: number): boolean {
    const now = this.dependencies.clock.now();
    // If the heap got smaller, V8 has collected garbage. The collection hides how much the thread allocated
    // since the last check, so the idle period restarts.
    if (growthBytes < 0) this.#idleSince = now;
    else this.#recentlyAllocatedBytes += growthBytes;
    if (this.#recentlyAllocatedBytes <= IDLE_ALLOCATION_BYTES_MAX && now - this.#idleSince < IDLE_MS)
      return false;
    const isIdle = this.#recentlyAllocatedBytes <= IDLE_ALLOCATION_BYTES_MAX;
    if (!isIdle) {
      this.#allocatedBytesSinceShrink += this.#recentlyAllocatedBytes;
      this.#lastBusyAt = now;
    }
    this.#recentlyAllocatedBytes = 0;
    this.#idleSince = now;
    if (!isIdle || this.#allocatedBytesSinceShrink < ALLOCATED_BYTES_BEFORE_SHRINK) return false;
    // Shrinking the heap also drops compiled code, which V8 must compile again when the load returns. So wait
    // first.
    return now - this.#lastBusyAt >= (this.options.shrinkAfterMs ?? IDLE_MS);
  }
}

function totalBytes({ objectBytes, bufferBytes }: HeapUsage): number {
  return objectBytes + bufferBytes;
}
