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
   * True if several processes in a row started at the same applied index, which suggests a crash loop.
   * Entries are then applied one at a time, to find the entry at fault.
   */
  readonly isSingleStepping: boolean;
  /**
   * Records that the entry at `index` is about to be applied. Returns true if this entry has already crashed
   * the process too often. Must be called before each entry while entries are applied one at a time
   * (`isSingleStepping`).
   */
  recordAttemptAndCheckCrashLoop(index: number): boolean;
  /**
   * Records that the entry of the last `recordAttemptAndCheckCrashLoop` call has failed without crashing the
   * process.
   */
  recordSurvival(): void;
}

export const APPLY_CRASHES_FILE = "applying.json";
/** After this many process starts at the same applied index, entries are applied one at a time. */
const STARTS_AT_SAME_INDEX_MAX = 3;
/**
 * An entry counts as the cause of the crashes once the process has crashed this many times while applying it.
 */
const CRASHES_MAX = 2;
/**
 * Once the process has applied this many entries one at a time without crashing, it applies batches again.
 */
const SINGLE_STEP_ENTRIES = 1000;

const CRASH_RECORD = z.object({
  /** The applied index at the last process start. */
  applied: z.int(),
  /** The number of consecutive process starts at the applied index `applied`. */
  starts: z.int(),
  /**
   * `trying` is the index of the last entry that was tried while entries were applied one at a time. -1 means
   * none.
   */
  trying: z.int(),
  /** How often the process has already crashed at the entry with the index `trying`. */
  deaths: z.int(),
});
type CrashRecord = z.infer<typeof CRASH_RECORD>;

const CRASH_RECORD_JSON = { format: 1, schema: CRASH_RECORD };
const EMPTY_RECORD: CrashRecord = { applied: -1, starts: 0, trying: -1, deaths: 0 };

/**
 * Keeps the crash counts in a file of the data directory. The file needs no fsync, because written data
 * survives a crash of the process.
 */
export class FileApplyCrashDetector implements ApplyCrashDetector {
  readonly #path: string;
  readonly #appliedAtStart: number;
  #record: CrashRecord;

  /** @param appliedIndex The applied index at the start of this process. */
  constructor(directory: string, appliedIndex: number) {
    this.#path = join(directory, APPLY_CRASHES_FILE);
    this.#appliedAtStart = appliedIndex;
    const previousRecord = tryReadJsonFile(this.#path, CRASH_RECORD_JSON) ?? EMPTY_RECORD;
    const crashedAtNextEntry = previousRecord.trying === appliedIndex + 1;
    this.#record = {
      applied: appliedIndex,
      starts: previousRecord.applied === appliedIndex ? previousRecord.starts + 1 : 1,
      trying: crashedAtNextEntry ? previousRecord.trying : -1,
      deaths: crashedAtNextEntry ? previousRecord.deaths + 1 : 0,
    };
    this.#write();
  }

  get isSingleStepping(): boolean {
    const { starts, trying } = this.#record;
    return starts > STARTS_AT_SAME_INDEX_MAX && trying <= this.#appliedAtStart + SINGLE_STEP_ENTRIES;
  }

  recordAttemptAndCheckCrashLoop(index: number): boolean {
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
