import type { Clock } from "@quorate/base";
import type { MemoryBudget } from "./memory-budget";

/** How near a process is to its memory limit. `MemoryBudget` has the two thresholds. */
export interface MemoryPressure {
  /** True above the first threshold: the process collects garbage at once, and accepts little new work. */
  readonly isUnderPressure: boolean;
  /**
   * True above the second threshold: the process also disconnects the clients with the most unread responses.
   */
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
 * Measures the memory pressure, by comparing the RSS with the budget. The allocator's free pages never count
 * as pressure, because the gauge first returns them to the system ("trims" them).
 */
export class PressureGauge {
  /** How much more the process may allocate before it is under memory pressure. */
  headroomBytes = 0;
  /** True if the RSS was above the budget's `criticalBytes` at the last measurement. */
  isCritical = false;
  #trimmedAt = -Infinity;
  #lowestRssSinceTrim = 0;

  constructor(
    private readonly budget: Pick<MemoryBudget, "pressureBytes" | "criticalBytes" | "garbageBytes">,
    private readonly dependencies: PressureGaugeDependencies,
  ) {}

  measure(): void {
    const { pressureBytes, criticalBytes, garbageBytes } = this.budget;
    let rssBytes = this.dependencies.residentBytes();
    const sinceTrimMs = this.dependencies.clock.now() - this.#trimmedAt;
    // If the RSS hasn't grown, trimming frees little. So trim less often then, because a process may stay
    // near its limit for days.
    const hasGrown = rssBytes > this.#lowestRssSinceTrim + garbageBytes / 4;
    const trimIntervalMs = hasGrown ? TRIM_INTERVAL_MS.growing : TRIM_INTERVAL_MS.steady;
    if (rssBytes > pressureBytes && sinceTrimMs >= trimIntervalMs) rssBytes = this.#trim();
    this.#lowestRssSinceTrim = Math.min(this.#lowestRssSinceTrim, rssBytes);
    this.headroomBytes = pressureBytes - rssBytes;
    this.isCritical = rssBytes > criticalBytes;
  }

  /** Releases the allocator's free pages, and returns the RSS afterwards. */
  #trim(): number {
    this.dependencies.trim();
    this.#trimmedAt = this.dependencies.clock.now();
    this.#lowestRssSinceTrim = this.dependencies.residentBytes();
    return this.#lowestRssSinceTrim;
  }
}
