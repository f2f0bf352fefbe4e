import type { ApplyCrashes } from "../src/apply/apply-crashes";
import type { HoldMark, HoldMarks } from "../src/apply/hold-mark";

export const NO_CRASHES: ApplyCrashes = {
  isCareful: false,
  crashesProcess: () => false,
  survived: () => undefined,
};

export class MemoryHoldMarks implements HoldMarks {
  #mark: HoldMark | undefined;

  read(): HoldMark | undefined {
    return this.#mark;
  }

  write(mark: HoldMark): void {
    this.#mark = mark;
  }

  clear(): void {
    this.#mark = undefined;
  }
}
