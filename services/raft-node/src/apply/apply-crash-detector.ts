/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { tryReadJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";

/**
 * Detects an entry that crashes the whole process, for example because it takes all memory. There is no
 * exception to catch then, and each restart would apply the entry again.
 */
export interface ApplyCrashDetector {
  /**
   * True if several processes in a row started at the same applied index. Entries are then applied one at a
   * time, to find the one at fault.
   */
  readonly isSingleStepping: boolean;
  /**
   * Must be called before an entry is applied while `isSingleStepping`. Returns whether the entry has crashed
   * too many processes.
   */
  crashesProcess(index: number): boolean;
  /** Records that the entry of the last `crashesProcess` call has failed without crashing the process. */
  recordSurvival(): void;
}

export const CRASHES_FILE = "applying.json";
/** After this many starts at the same index, entries are applied one at a time. */
const STARTS_MAX = 3;
/** How many processes the same entry may crash before it counts as the cause. */
const CRASHES_MAX = 2;
/** After this many entries a process counts as healthy. */
const SINGLE_STEP_ENTRIES = 1000;

const CRASH_RECORD = z.object({
  /** The index at which the last process started, and the number of starts there. */
  applied: z.int(),
  starts: z.int(),
  /**
   * The last entry that was tried while single-stepping, and the number of processes that had crashed at it
   * before.
   */
  trying: z.int(),
  deaths: z.int(),
});
type CrashRecord = z.infer<typeof CRASH_RECORD>;

const CRASH_RECORD_JSON = { format: 1, schema: CRASH_RECORD };
const EMPTY_RECORD: CrashRecord = { applied: -1, starts: 0, trying: -1, deaths: 0 };

/**
 * Keeps its record in a file of the data directory. The file needs no sync, because written data outlives the
 * process.
 */
export class FileApplyCrashDetector implements ApplyCrashDetector {
  readonly #path: string;
  readonly #appliedAtStart: number;
  #record: CrashRecord;

  /** @param applied The applied index at this start. */
  constructor(directory: string, applied: number) {
    this.#path = join(directory, CRASHES_FILE);
    this.#appliedAtStart = applied;
    const last = tryReadJsonFile(this.#path, CRASH_RECORD_JSON) ?? EMPTY_RECORD;
    const diedAgain = last.trying === applied + 1;
    this.#record = {
      applied,
      starts: last.applied === applied ? last.starts + 1 : 1,
      trying: diedAgain ? last.trying : -1,
      deaths: diedAgain ? last.deaths + 1 : 0,
    };
    this.#write();
  }

  get isSingleStepping(): boolean {
    const { starts, trying } = this.#record;
    return starts > STARTS_MAX && trying <= this.#appliedAtStart + SINGLE_STEP_ENTRIES;
  }

  crashesProcess(index: number): boolean {
    const { trying, deaths } = this.#record;
    if (trying === index) return deaths >= CRASHES_MAX;
    this.#record = { ...this.#record, trying: index, deaths: 0 };
    this.#write();
    return false;
  }

  recordSurvival(): void {
    if (this.#record.trying === -1) return;
    this.#record = { ...this.#record, trying: -1, deaths: 0 };
    this.#write();
  }

  #write(): void {
    writeFileSync(this.#path, formatStoredJson(CRASH_RECORD_JSON, this.#record));
  }
}
