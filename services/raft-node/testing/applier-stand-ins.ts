import type { ApplyCrashes } from "../src/apply/apply-crashes";
import type { HoldMark, HoldMarks } from "../src/apply/hold-mark";

export const NO_CRASHES: ApplyCrashes = {
  isCareful: false,
  crashesProcess: () => false,
  survived: () => undefined,
};

export class MemoryHoldMarks implements HoldMarks {
  #marker: HoldMark | undefined;

  read(): HoldMark | undefined {
    return this.#marker;
  }

  write(marker: HoldMark): void {
    this.#marker = marker;
  }

  clear(): void {
    this.#marker = undefined;
  }
}
