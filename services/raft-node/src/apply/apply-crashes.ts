/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readJsonFileIfWhole, storedJson } from "@quorate/storage";
import * as z from "zod";

/**
 * Detects an entry that ends the whole process, for example because it takes all memory. There is no exception to catch
 * then, and each restart would apply the entry again.
 */
export interface ApplyCrashes {
  /** Several processes in a row started at the same index. Entries are then applied one at a time, to find the one at fault. */
  readonly isCareful: boolean;
  /** Must be called before an entry is applied while `isCareful`. Returns whether the entry has ended too many processes. */
  crashesProcess(index: number): boolean;
  /** The entry of the last `crashesProcess` call has failed, but the process goes on. */
  survived(): void;
}

export const CRASHES_FILE = "applying.json";
/** After this many starts at the same index, entries are applied one at a time. */
const STARTS_MAX = 3;
/** The number of processes that the same entry may end. */
const CRASHES_MAX = 2;
/** After this many entries a process counts as healthy. */
const CAREFUL_ENTRIES = 1000;

const NOTES = z.object({
  /** The index at which the last process started, and the number of starts there. */
  applied: z.int(),
  starts: z.int(),
  /** The entry that was tried last in careful mode, and the number of processes that had ended at it before. */
  trying: z.int(),
  deaths: z.int(),
});
type Notes = z.infer<typeof NOTES>;

const NOTES_JSON = { format: 1, schema: NOTES };
const NO_NOTES: Notes = { applied: -1, starts: 0, trying: -1, deaths: 0 };

/** Keeps its notes in a file of the data directory. The file needs no sync, because written data outlives the process. */
export class FileApplyCrashes implements ApplyCrashes {
  readonly #path: string;
  readonly #applied: number;
  #notes: Notes;

  /** @param applied The applied index at this start. */
  constructor(directory: string, applied: number) {
    this.#path = join(directory, CRASHES_FILE);
    this.#applied = applied;
    const last = readJsonFileIfWhole(this.#path, NOTES_JSON) ?? NO_NOTES;
    const diedAgain = last.trying === applied + 1;
    this.#notes = {
      applied,
      starts: last.applied === applied ? last.starts + 1 : 1,
      trying: diedAgain ? last.trying : -1,
      deaths: diedAgain ? last.deaths + 1 : 0,
    };
    this.#write();
  }

  get isCareful(): boolean {
    const { starts, trying } = this.#notes;
    return starts > STARTS_MAX && trying <= this.#applied + CAREFUL_ENTRIES;
  }

  crashesProcess(index: number): boolean {
    const { trying, deaths } = this.#notes;
    if (trying === index) return deaths >= CRASHES_MAX;
    this.#notes = { ...this.#notes, trying: index, deaths: 0 };
    this.#write();
    return false;
  }

  survived(): void {
    if (this.#notes.trying === -1) return;
    this.#notes = { ...this.#notes, trying: -1, deaths: 0 };
    this.#write();
  }

  #write(): void {
    writeFileSync(this.#path, storedJson(NOTES_JSON, this.#notes));
  }
}
