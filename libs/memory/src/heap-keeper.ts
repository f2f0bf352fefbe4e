import { onBeat, type Clock } from "@quorate/base";

export interface HeapKeeperOptions {
  /** See `MemoryBudget`. */
  readonly garbageBytes: number;
  /** See `MemoryBudget`. Default: {@link IDLE_MS}. */
  readonly shrinkAfterMs?: number | undefined;
}

/** What a thread holds, garbage included. */
export interface HeapUse {
  readonly objectBytes: number;
  readonly bufferBytes: number;
}

/**
 * - "young": the new objects.
 * - "all": every object. V8 then drops much of its optimized code, which takes about a second of processor time to make again.
 * - "shrink": like "all", and the free pages go back to the system.
 */
export type Collection = "young" | "all" | "shrink";

export interface HeapKeeperDependencies {
  readonly clock: Clock;
  readonly measure: () => HeapUse;
  readonly collect: (collection: Collection) => void;
  /** Whether there was a full collection since the last call, including V8's own. */
  readonly hasCollectedAll: () => boolean;
  /** What the process may still take before it is short of memory. */
  readonly roomBytes: () => number;
  /** Called after each look at the heap. */
  readonly looked?: () => void;
}

/** The time between two looks. It is short while the heap grows fast, and longest in a process with much room. */
const LOOK_MS = { min: 4, usual: 128, max: 1000 };
/** The most garbage that a thread can make in a millisecond. */
const GROWTH_BYTES_MAX = 1024 * 1024;
/** The part of its time that a thread spends in these full collections at most, unless the process is about to reach its limit. */
const FULL_SHARE_MAX = 0.25;
/** A thread that allocates less than {@link IDLE_BYTES} in this time is idle. */
const IDLE_MS = 2000;
const IDLE_BYTES = 1024 * 1024;
/** Shrinking stops the thread, so it must have worked since the last time. */
const WORK_BYTES = 8 * 1024 * 1024;
/** A larger heap would stop the thread for too long. V8 collects its garbage later, step by step. */
const SHRUNK_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Under a light load, V8 lets garbage pile up for half an hour. So a small heap is checked this often, and collected if V8 has not done so
 * since the last check. V8's own collections keep the optimized code.
 */
const ROUTINE_MS = 300_000;

/**
 * Collects the garbage of one thread before it exceeds its share, and shrinks the heap once the thread is idle. V8 alone lets each thread
 * keep hundreds of MiB of garbage, mostly buffers. A hard limit of the heap would not count buffers, and would end the process.
 */
export class HeapKeeper {
  #lookMs = LOOK_MS.usual;
  #bytes: number;
  /** The least use since the last collection of each kind. What is above may be garbage. */
  #youngFloor: number;
  #floor: number;
  #nextFullAt = -Infinity;
  #routineAt: number;
  #idleSince: number;
  #workedAt: number;
  #recentBytes = 0;
  /** What the thread has allocated in busy times since the heap was last shrunk. */
  #workBytes = 0;

  constructor(
    private readonly options: HeapKeeperOptions,
    private readonly dependencies: HeapKeeperDependencies,
  ) {
    this.#bytes = this.#youngFloor = this.#floor = sum(dependencies.measure());
    this.#routineAt = this.#idleSince = this.#workedAt = dependencies.clock.now();
  }

  /** What the process may still take before it is short of memory. Negative beyond that. */
  get roomBytes(): number {
    return this.dependencies.roomBytes();
  }

  /** Runs until the thread ends. */
  start(): void {
    const { clock } = this.dependencies;
    const next = (): void => {
      this.look();
      this.start();
    };
    if (this.#lookMs === LOOK_MS.max) onBeat(clock, LOOK_MS.max, next);
    else clock.setTimer(this.#lookMs, next);
  }

  /** Work that gives timers no turn calls this itself. */
  look(): void {
    const use = this.dependencies.measure();
    const change = sum(use) - this.#bytes;
    this.#bytes = sum(use);
    this.#planNextLook(Math.abs(change));
    const isSmall = use.objectBytes <= SHRUNK_BYTES_MAX;
    const isDue = this.#isIdleAfterWork(change) && isSmall;
    const isRoutine = this.#hasOldGarbage() && isSmall;
    if (isRoutine) this.#routineAt = this.dependencies.clock.now();
    if (isDue) this.#collect("shrink");
    else if (isRoutine && !this.dependencies.hasCollectedAll()) this.#collect("all");
    else this.#collectGarbage();
    this.dependencies.looked?.();
  }

  #planNextLook(change: number): void {
    const { garbageBytes } = this.options;
    const safeMs = Math.min(LOOK_MS.max, Math.max(LOOK_MS.usual, this.#allowedBytes() / GROWTH_BYTES_MAX));
    if (change > garbageBytes / 8) this.#lookMs = Math.max(LOOK_MS.min, this.#lookMs / 4);
    else if (change < garbageBytes / 32) this.#lookMs *= 2;
    this.#lookMs = Math.min(this.#lookMs, safeMs);
  }

  /** Collections cost time, and the survivors of two young ones need a full one. So garbage may use the room that there is. */
  #allowedBytes(): number {
    return Math.max(this.options.garbageBytes, this.dependencies.roomBytes() / 3);
  }

  #hasOldGarbage(): boolean {
    return (
      this.#bytes - this.#floor > IDLE_BYTES && this.dependencies.clock.now() - this.#routineAt >= ROUTINE_MS
    );
  }

  #collectGarbage(): void {
    const { clock, roomBytes } = this.dependencies;
    const allowed = this.#allowedBytes();
    this.#youngFloor = Math.min(this.#youngFloor, this.#bytes); // V8 collects too
    if (this.#bytes - this.#youngFloor > allowed) this.#collect("young");
    this.#floor = Math.min(this.#floor, this.#bytes);
    const isTime = clock.now() >= this.#nextFullAt || roomBytes() < -this.options.garbageBytes;
    if (this.#youngFloor - this.#floor > allowed && isTime) this.#collect("all");
  }

  #collect(collection: Collection): void {
    const { clock, collect, measure } = this.dependencies;
    const startedAt = clock.now();
    collect(collection);
    this.#bytes = this.#youngFloor = sum(measure());
    if (collection === "young") return;
    this.#floor = this.#bytes;
    this.#routineAt = startedAt;
    this.dependencies.hasCollectedAll(); // the next call must not report this collection
    if (collection === "shrink") this.#workBytes = 0;
    this.#nextFullAt = startedAt + (clock.now() - startedAt) / FULL_SHARE_MAX;
  }

  #isIdleAfterWork(change: number): boolean {
    const now = this.dependencies.clock.now();
    // A collection is no work. But it hides what was allocated before it, so the wait for idleness begins again.
    if (change < 0) this.#idleSince = now;
    else this.#recentBytes += change;
    if (this.#recentBytes <= IDLE_BYTES && now - this.#idleSince < IDLE_MS) return false;
    const isIdle = this.#recentBytes <= IDLE_BYTES;
    if (!isIdle) {
      this.#workBytes += this.#recentBytes;
      this.#workedAt = now;
    }
    this.#recentBytes = 0;
    this.#idleSince = now;
    if (!isIdle || this.#workBytes < WORK_BYTES) return false;
    // Shrinking also drops compiled code, which the next load would have to make again.
    return now - this.#workedAt >= (this.options.shrinkAfterMs ?? IDLE_MS);
  }
}

function sum({ objectBytes, bufferBytes }: HeapUse): number {
  return objectBytes + bufferBytes;
}
