/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { replaceFile, syncDirectory } from "@quorate/files";
import { NeededFiles } from "./needed-files";
import { restoreWals, WalGuard } from "./wal-guard";

/**
 * The name of a marker file that exists during a flush that saves rows. Columns are flushed one by one, so
 * after a crash some would have rows that others lack.
 */
const RESCUE_FILE = "RESCUING";
const RESCUE_MS_MAX = 120_000;
const RESCUE_POLL_MS = 10;

export interface GuardedDatabase {
  /** The number of the oldest write-ahead log that has unflushed rows. */
  readonly oldestNeededWal: () => number;
  /**
   * Makes RocksDB begin a new write-ahead log, and flush all present rows in the background. Writes through
   * `guardWrite`.
   */
  readonly startFlush: () => void;
  readonly warn: (text: string) => void;
}

/**
 * Protects an open database from other programs that delete its files. It saves the rows if it can, and
 * throws if it can't.
 */
export class FileGuard {
  readonly #wals: WalGuard;
  readonly #neededFiles: NeededFiles;
  #isRescuing = false;

  static beforeOpen(directory: string, warn: GuardedDatabase["warn"]): void {
    restoreWals(directory, (path) => warn(restoredText(path)));
  }

  constructor(
    private readonly directory: string,
    private readonly database: GuardedDatabase,
  ) {
    if (existsSync(join(directory, RESCUE_FILE))) {
      const why = `the file ${RESCUE_FILE} shows that another program destroyed a write-ahead log, and that not all its data were saved`;
      throw Object.assign(new Error(why), { code: "LEVEL_CORRUPTION" });
    }
    this.#neededFiles = new NeededFiles(directory);
    this.#wals = new WalGuard(directory, {
      oldestNeededWal: database.oldestNeededWal,
      onRestored: (path) => database.warn(restoredText(path)),
    });
  }

  /** Runs one write of the engine. Returns only if the next start would find that write. */
  guardWrite(write: () => void): void {
    this.#wals.beforeWrite();
    write();
    try {
      this.#wals.afterWrite();
    } catch (error) {
      this.#assertComplete(); // its error tells more
      throw error;
    }
    this.#rescue();
  }

  /** Checks all files, also those that a write doesn't touch. */
  check(): void {
    try {
      this.#assertComplete();
      this.#wals.check();
    } catch (error) {
      // Clients may hold all descriptors for a while. That says nothing about the files.
      if (!hasErrorCode(error, ["EMFILE", "ENFILE"])) throw error;
    }
    this.#rescue();
  }

  whenIdle(): Promise<void> {
    return this.#wals.whenIdle();
  }

  #assertComplete(): void {
    const path = this.#neededFiles.findMissing();
    if (path !== undefined)
      throw new Error(
        `another program deleted or moved ${path}. Exclude the data directory from cleanup jobs`,
      );
  }

  /**
   * Saves the rows of lost write-ahead logs. It blocks the thread, so that nothing is acknowledged meanwhile.
   */
  #rescue(): void {
    if (this.#isRescuing || !this.#wals.needsFlush) return;
    const deadline = performance.now() + RESCUE_MS_MAX;
    retryUntil(deadline, () => this.#assertComplete());
    this.#isRescuing = true;
    const problem = `another program truncated or deleted a write-ahead log in ${this.directory}`;
    const markerPath = join(this.directory, RESCUE_FILE);
    retryUntil(deadline, () => replaceFile(markerPath, `${problem}\n`));
    // Only a flush that begins in an intact log is sure to save all rows. The other program may also destroy
    // another log meanwhile.
    for (let flushFrom = 0; this.#wals.needsFlush; retryUntil(deadline, () => this.#wals.check())) {
      if (performance.now() > deadline)
        throw new Error(`${problem}, and its data could not be saved in time`);
      if (flushFrom === this.#wals.firstIntactWal && flushFrom !== Infinity) pause();
      else {
        flushFrom = this.#wals.firstIntactWal;
        this.database.startFlush();
      }
    }
    rmSync(markerPath, { force: true });
    retryUntil(deadline, () => syncDirectory(this.directory));
    this.#isRescuing = false;
    this.database.warn(`${problem}. Its data were saved from memory`);
  }
}

/**
 * Waits out a lack of descriptors or disk space, because giving up loses the rows that are only in memory.
 */
function retryUntil(deadline: number, step: () => void): void {
  for (;;) {
    try {
      return step();
    } catch (error) {
      if (!hasErrorCode(error, ["EMFILE", "ENFILE", "ENOSPC", "EDQUOT"]) || performance.now() > deadline)
        throw error;
      pause();
    }
  }
}

function pause(): void {
  const neverWoken = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  Atomics.wait(neverWoken, 0, 0, RESCUE_POLL_MS);
}

function restoredText(path: string): string {
  return `another program deleted or moved the write-ahead log ${path}. It was restored`;
}
