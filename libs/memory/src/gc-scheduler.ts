import { setAlignedTimer, type Clock } from "@quorate/base";

export interface GcSchedulerOptions {
  /** How much garbage a thread may hold when memory is scarce. See `MemoryBudget`. */
  readonly garbageBytes: number;
  /**
   * How long a thread must be idle before its heap is shrunk. See `MemoryBudget`. Default: {@link IDLE_MS}.
   */
  readonly shrinkAfterMs?: number | undefined;
}

/** The memory that a thread uses, garbage included. */
export interface HeapUsage {
  readonly objectBytes: number;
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
  readonly measure: () => HeapUsage;
  readonly collect: (collection: GcKind) => void;
  /** Whether there was a full collection since the last call, including V8's own. */
  readonly hasCollectedAll: () => boolean;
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
/** The most garbage that a thread can make in a millisecond. */
const GROWTH_BYTES_PER_MS_MAX = 1024 * 1024;
/**
 * The largest fraction of its time that a thread spends in forced full collections, unless the process is
 * about to reach its limit.
 */
const FULL_GC_TIME_FRACTION_MAX = 0.25;
/** A thread that allocates less than {@link IDLE_BYTES} in this time is idle. */
const IDLE_MS = 2000;
const IDLE_BYTES = 1024 * 1024;
/**
 * How much a thread must have allocated since the last shrink before it shrinks again. Shrinking pauses the
 * thread.
 */
const WORK_BYTES = 8 * 1024 * 1024;
/**
 * The largest heap that is shrunk. A larger one would pause the thread for too long, and V8 collects it
 * incrementally later.
 */
const SHRINKABLE_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Under a light load, V8 lets garbage pile up for half an hour. So a small heap is checked this often, and
 * collected if V8 has not done so since the last check. V8's own collections keep the optimized code.
 */
const ROUTINE_MS = 300_000;

/**
 * Forces garbage collections in one thread before its garbage exceeds the budget, and shrinks the heap once
 * the thread is idle. V8 alone lets each thread keep hundreds of MiB of garbage, mostly buffers. A hard heap
 * limit would not count buffers, and would crash the process.
 */
export class GcScheduler {
  #checkIntervalMs = CHECK_INTERVAL_MS.usual;
  #bytes: number;
  /** The lowest usage since the last young and the last full collection. Anything above it may be garbage. */
  #youngFloor: number;
  #fullFloor: number;
  #nextFullGcAt = -Infinity;
  #lastRoutineGcAt: number;
  #idleSince: number;
  #lastBusyAt: number;
  #recentBytes = 0;
  /** What the thread has allocated in busy times since the heap was last shrunk. */
  #workBytes = 0;

  constructor(
    private readonly options: GcSchedulerOptions,
    private readonly dependencies: GcSchedulerDependencies,
  ) {
    const bytes = totalBytes(dependencies.measure());
    this.#bytes = bytes;
    this.#youngFloor = bytes;
    this.#fullFloor = bytes;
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
    const next = (): void => {
      this.check();
      this.start();
    };
    if (this.#checkIntervalMs === CHECK_INTERVAL_MS.max) setAlignedTimer(clock, CHECK_INTERVAL_MS.max, next);
    else clock.setTimer(this.#checkIntervalMs, next);
  }

  /**
   * Measures the heap, and collects garbage if needed. Long synchronous work must call this itself, because
   * it blocks the timer.
   */
  check(): void {
    const usage = this.dependencies.measure();
    const change = totalBytes(usage) - this.#bytes;
    this.#bytes = totalBytes(usage);
    this.#adjustCheckInterval(Math.abs(change));
    const isSmall = usage.objectBytes <= SHRINKABLE_BYTES_MAX;
    const shouldShrink = this.#isIdleAfterWork(change) && isSmall;
    const isRoutineGcDue = this.#hasOldGarbage() && isSmall;
    if (isRoutineGcDue) this.#lastRoutineGcAt = this.dependencies.clock.now();
    if (shouldShrink) this.#collect("shrink");
    else if (isRoutineGcDue && !this.dependencies.hasCollectedAll()) this.#collect("all");
    else this.#collectGarbage();
    this.dependencies.onChecked?.();
  }

  #adjustCheckInterval(change: number): void {
    const { garbageBytes } = this.options;
    const safeMs = Math.min(
      CHECK_INTERVAL_MS.max,
      Math.max(CHECK_INTERVAL_MS.usual, this.#toleratedGarbageBytes() / GROWTH_BYTES_PER_MS_MAX),
    );
    if (change > garbageBytes / 8)
      this.#checkIntervalMs = Math.max(CHECK_INTERVAL_MS.min, this.#checkIntervalMs / 4);
    else if (change < garbageBytes / 32) this.#checkIntervalMs *= 2;
    this.#checkIntervalMs = Math.min(this.#checkIntervalMs, safeMs);
  }

  /**
   * Returns how much garbage is tolerated now. Collections cost time, and objects that survive two young ones
   * need a full one. So garbage may use a part of the headroom.
   */
  #toleratedGarbageBytes(): number {
    return Math.max(this.options.garbageBytes, this.dependencies.headroomBytes() / 3);
  }

  #hasOldGarbage(): boolean {
    return (
      this.#bytes - this.#fullFloor > IDLE_BYTES &&
      this.dependencies.clock.now() - this.#lastRoutineGcAt >= ROUTINE_MS
    );
  }

  #collectGarbage(): void {
    const { clock, headroomBytes } = this.dependencies;
    const toleratedBytes = this.#toleratedGarbageBytes();
    this.#youngFloor = Math.min(this.#youngFloor, this.#bytes); // V8 collects too
    if (this.#bytes - this.#youngFloor > toleratedBytes) this.#collect("young");
    this.#fullFloor = Math.min(this.#fullFloor, this.#bytes);
    const mayRunFullGc = clock.now() >= this.#nextFullGcAt || headroomBytes() < -this.options.garbageBytes;
    if (this.#youngFloor - this.#fullFloor > toleratedBytes && mayRunFullGc) this.#collect("all");
  }

  #collect(collection: GcKind): void {
    const { clock, collect, measure } = this.dependencies;
    const startedAt = clock.now();
    collect(collection);
    this.#bytes = totalBytes(measure());
    this.#youngFloor = this.#bytes;
    if (collection === "young") return;
    this.#fullFloor = this.#bytes;
    this.#lastRoutineGcAt = startedAt;
    this.dependencies.hasCollectedAll(); // the next call must not report this collection
    if (collection === "shrink") this.#workBytes = 0;
    this.#nextFullGcAt = startedAt + (clock.now() - startedAt) / FULL_GC_TIME_FRACTION_MAX;
  }

  #isIdleAfterWork(change: number): boolean {
    const now = this.dependencies.clock.now();
    // A shrinking heap means that V8 has collected. That is no work, but it hides what was allocated before,
    // so the idle period restarts.
    if (change < 0) this.#idleSince = now;
    else this.#recentBytes += change;
    if (this.#recentBytes <= IDLE_BYTES && now - this.#idleSince < IDLE_MS) return false;
    const isIdle = this.#recentBytes <= IDLE_BYTES;
    if (!isIdle) {
      this.#workBytes += this.#recentBytes;
      this.#lastBusyAt = now;
    }
    this.#recentBytes = 0;
    this.#idleSince = now;
    if (!isIdle || this.#workBytes < WORK_BYTES) return false;
    // Shrinking also drops compiled code, which the next load would have to make again.
    return now - this.#lastBusyAt >= (this.options.shrinkAfterMs ?? IDLE_MS);
  }
}

function totalBytes({ objectBytes, bufferBytes }: HeapUsage): number {
  return objectBytes + bufferBytes;
}
