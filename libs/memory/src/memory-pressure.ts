import type { Clock } from "@quorate/base";
import type { MemoryBudget } from "./memory-budget";

/** How near a process is to its limit. See `MemoryBudget`. */
export interface MemoryPressure {
  readonly isShort: boolean;
  readonly isFull: boolean;
  /** Reports bytes that have arrived. Many of them cause a new measurement, because a burst can be over before a timer fires. */
  took(bytes: number): void;
}

export const NO_PRESSURE: MemoryPressure = { isShort: false, isFull: false, took: () => undefined };

export interface PressureGaugeDependencies {
  readonly clock: Pick<Clock, "now">;
  /** Of the process and its broker. */
  readonly residentBytes: () => number;
  /** Returns the allocator's free pages to the system. */
  readonly trim: () => void;
}

/** How often free pages are returned near the limit: while the process grows, and otherwise. */
const TRIM_MS = { growing: 30, steady: 1000 };

/** Compares the resident memory with the budget. Free pages never count as pressure: it returns them first. */
export class PressureGauge {
  /** What the process may still take before it is short of memory. */
  roomBytes = 0;
  isFull = false;
  #trimmedAt = -Infinity;
  #trimmedBytes = 0;

  constructor(
    private readonly budget: Pick<MemoryBudget, "shortBytes" | "fullBytes" | "garbageBytes">,
    private readonly dependencies: PressureGaugeDependencies,
  ) {}

  measure(): void {
    const { shortBytes, fullBytes, garbageBytes } = this.budget;
    let bytes = this.dependencies.residentBytes();
    const sinceMs = this.dependencies.clock.now() - this.#trimmedAt;
    // Without growth there is little to return, and a process may stay near its limit for days.
    const hasGrown = bytes > this.#trimmedBytes + garbageBytes / 4;
    if (bytes > shortBytes && sinceMs >= (hasGrown ? TRIM_MS.growing : TRIM_MS.steady)) bytes = this.#trim();
    this.#trimmedBytes = Math.min(this.#trimmedBytes, bytes);
    this.roomBytes = shortBytes - bytes;
    this.isFull = bytes > fullBytes;
  }

  /** @returns The resident bytes afterwards. */
  #trim(): number {
    this.dependencies.trim();
    this.#trimmedAt = this.dependencies.clock.now();
    return (this.#trimmedBytes = this.dependencies.residentBytes());
  }
}
