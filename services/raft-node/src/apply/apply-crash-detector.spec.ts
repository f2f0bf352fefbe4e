import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { APPLY_CRASHES_FILE, FileApplyCrashDetector } from "./apply-crash-detector";

describe("entries that end the process", () => {
  let directory: string;

  beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "quorate-crashes-"))));
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  /**
   * Starts at `applied`, and applies entries up to `last`, where the process ends. Returns what happened at
   * the last entry.
   */
  function live(applied: number, last: number): string {
    const crashes = new FileApplyCrashDetector(directory, applied);
    if (!crashes.isSingleStepping) return "applied with others";
    for (let index = applied + 1; index <= last; index += 1)
      if (crashes.recordAttemptAndCheckCrashLoop(index)) return `deadly: ${index}`;
    return "applied alone";
  }

  it("are found after some restarts at the same index", () => {
    expect([1, 2, 3, 4, 5, 6, 7].map(() => live(10, 11))).toEqual([
      ...Array<string>(3).fill("applied with others"),
      ...Array<string>(2).fill("applied alone"),
      "deadly: 11",
      "deadly: 11",
    ]);
  });

  it("do not include entries that were applied before", () => {
    for (let start = 0; start < 3; start += 1) live(10, 14);
    expect(live(10, 14)).toBe("applied alone"); // entries up to 13 are in the state now
    expect(live(13, 14)).toBe("applied with others");
    expect([1, 2, 3, 4, 5].map(() => live(13, 14)).at(-1)).toBe("deadly: 14");
  });

  it("are not suspected when a member restarts again and again without entries to apply", () => {
    for (let start = 0; start < 20; start += 1) live(10, 10);
    expect(live(10, 12)).toBe("applied alone");
    expect(live(12, 13)).toBe("applied with others");
  });

  it("do not include entries that fail while the process goes on", () => {
    for (let start = 0; start < 20; start += 1) {
      const crashes = new FileApplyCrashDetector(directory, 10);
      expect(crashes.recordAttemptAndCheckCrashLoop(11)).toBe(false);
      crashes.recordSurvival();
    }
  });

  it("are searched again if the notes are corrupt", () => {
    for (let start = 0; start < 9; start += 1) live(10, 11);
    writeFileSync(join(directory, APPLY_CRASHES_FILE), '{"applied":10,"st');
    expect(live(10, 11)).toBe("applied with others");
  });

  it("are no longer searched once a process has applied many entries", () => {
    for (let start = 0; start < 4; start += 1) live(10, 10);
    const crashes = new FileApplyCrashDetector(directory, 10);
    expect(crashes.isSingleStepping).toBe(true);
    for (let index = 11; index <= 1011; index += 1) crashes.recordAttemptAndCheckCrashLoop(index);
    expect(crashes.isSingleStepping).toBe(false);
  });
});
