import type { Clock } from "@quorate/base";
import type { MemoryBudget } from "./memory-budget";

/** How near a process is to its memory limit. `MemoryBudget` has the two thresholds. */
export interface MemoryPressure {
  readonly isUnderPressure: boolean;
  readonly isCritical: boolean;
  /**
   * Reports newly allocated bytes. After many of them the memory is measured again, because a burst can be
   * over before a timer fires.
   */
  recordAllocation(bytes: number): void;
}

export const NO_PRESSURE: MemoryPressure = {
  isUnderPressure: false,
  isCritical: false,
  recordAllocation: () => undefined,
};

export interface PressureGaugeDependencies {
  readonly clock: Pick<Clock, "now">;
  /** Returns the RSS of the process and its broker. */
  readonly residentBytes: () => number;
  /** Releases the allocator's free pages to the operating system. */
  readonly trim: () => void;
}

/**
 * The interval at which the allocator's free pages are released to the operating system when the process is
 * near its memory limit. `growing` applies while the RSS grows, and `steady` otherwise.
 */
const TRIM_INTERVAL_MS = { growing: 30, steady: 1000 };

/**
 * Compares the RSS with the budget. The allocator's free pages never count as pressure, because the gauge
 * trims them first.
 */
export class PressureGauge {
  /** How much more the process may allocate before it is under memory pressure. */
  headroomBytes = 0;
  isCritical = false;
  #trimmedAt = -Infinity;
  #bytesAfterTrim = 0;

  constructor(
    private readonly budget: Pick<MemoryBudget, "pressureBytes" | "criticalBytes" | "garbageBytes">,
    private readonly dependencies: PressureGaugeDependencies,
  ) {}

  measure(): void {
    const { pressureBytes, criticalBytes, garbageBytes } = this.budget;
    let bytes = this.dependencies.residentBytes();
    const sinceTrimMs = this.dependencies.clock.now() - this.#trimmedAt;
    // If the RSS hasn't grown, trimming frees little. So trim less often then, because a process may stay
    // near its limit for days.
    const hasGrown = bytes > this.#bytesAfterTrim + garbageBytes / 4;
    const trimIntervalMs = hasGrown ? TRIM_INTERVAL_MS.growing : TRIM_INTERVAL_MS.steady;
    if (bytes > pressureBytes && sinceTrimMs >= trimIntervalMs) bytes = this.#trim();
    this.#bytesAfterTrim = Math.min(this.#bytesAfterTrim, bytes);
    this.headroomBytes = pressureBytes - bytes;
    this.isCritical = bytes > criticalBytes;
  }

  /** Releases the allocator's free pages, and returns the RSS afterwards. */
  #trim(): number {
    this.dependencies.trim();
    this.#trimmedAt = this.dependencies.clock.now();
    this.#bytesAfterTrim = this.dependencies.residentBytes();
    return this.#bytesAfterTrim;
  }
}
