import type { ApplyCrashDetector } from "../src/apply/apply-crash-detector";
import type { HoldMarker, HoldMarkerStore } from "../src/apply/hold-marker";

export const NO_CRASHES: ApplyCrashDetector = {
  isSingleStepping: false,
  recordAttemptAndCheckCrashLoop: () => false,
  recordSurvival: () => undefined,
};

export class MemoryHoldMarkerStore implements HoldMarkerStore {
  #marker: HoldMarker | undefined;

  read(): HoldMarker | undefined {
    return this.#marker;
  }

  write(marker: HoldMarker): void {
    this.#marker = marker;
  }

  clear(): void {
    this.#marker = undefined;
  }
}
