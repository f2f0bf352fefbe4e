/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { replaceFile, syncDirectory } from "@quorate/files";
import { NeededFiles } from "./needed-files";
import { restoreWals, WalGuard } from "./wal-guard";

/**
 * The name of a marker file that exists during a rescue. A rescue is an emergency flush of the rows whose
 * write-ahead log was lost. Columns are flushed one by one, so a crash during a rescue leaves them
 * inconsistent. The marker reveals that at the next start.
 */
const RESCUE_FILE = "RESCUING";
const RESCUE_TIMEOUT_MS = 120_000;
const RESCUE_POLL_MS = 10;

export interface GuardedDatabase {
  /** The number of the oldest write-ahead log that has unflushed rows. */
  readonly oldestNeededWal: () => number;
  /**
   * Makes RocksDB begin a new write-ahead log, and flush all present rows in the background. The writes that
   * trigger the flush go through `guardWrite`.
   */
  readonly startFlush: () => void;
  readonly warn: (text: string) => void;
}

/**
 * Protects an open database from other programs that delete its files. The guard restores the files or
 * flushes the affected rows, and throws if neither is possible.
 */
export class FileGuard {
  readonly #walGuard: WalGuard;
  readonly #neededFiles: NeededFiles;
  #isRescuing = false;

  /** Restores deleted write-ahead logs from their hard links. Call it before the database is opened. */
  static beforeOpen(directory: string, warn: GuardedDatabase["warn"]): void {
    restoreWals(directory, (path) => warn(formatWalRestoredWarning(path)));
  }

  constructor(
    private readonly directory: string,
    private readonly database: GuardedDatabase,
  ) {
    if (existsSync(join(directory, RESCUE_FILE))) {
      const reason = `the file ${RESCUE_FILE} shows that another program destroyed a write-ahead log, and that not all its data were saved`;
      throw Object.assign(new Error(reason), { code: "LEVEL_CORRUPTION" });
    }
    this.#neededFiles = new NeededFiles(directory);
    this.#walGuard = new WalGuard(directory, {
      oldestNeededWal: database.oldestNeededWal,
      onRestored: (path) => database.warn(formatWalRestoredWarning(path)),
    });
  }

  /** Runs one write to RocksDB. Returns only if the write would survive a restart, and throws otherwise. */
  guardWrite(write: () => void): void {
    this.#walGuard.beforeWrite();
    write();
    try {
      this.#walGuard.afterWrite();
    } catch (error) {
      this.#assertNoFileMissing(); // if a needed file is missing, this error is more informative
      throw error;
    }
    this.#rescueUnloggedRows();
  }

  /** Checks all files, also those that a write doesn't touch. */
  check(): void {
    try {
      this.#assertNoFileMissing();
      this.#walGuard.check();
    } catch (error) {
      // Client connections may use up all file descriptors for a while. That doesn't mean that a database
      // file is lost.
      if (!hasErrorCode(error, ["EMFILE", "ENFILE"])) throw error;
    }
    this.#rescueUnloggedRows();
  }

  /** Resolves once the guard changes nothing in the database's directory any more. */
  whenIdle(): Promise<void> {
    return this.#walGuard.whenIdle();
  }

  #assertNoFileMissing(): void {
    const path = this.#neededFiles.findMissing();
    if (path !== undefined)
      throw new Error(
        `another program deleted or moved ${path}. Exclude the data directory from cleanup jobs`,
      );
  }

  /**
   * Flushes the rows whose write-ahead logs were lost. Blocks the thread, so that no write is acknowledged
   * meanwhile.
   */
  #rescueUnloggedRows(): void {
    if (this.#isRescuing || !this.#walGuard.needsFlush) return;
    const deadline = performance.now() + RESCUE_TIMEOUT_MS;
    retryUntil(deadline, () => this.#assertNoFileMissing());
    this.#isRescuing = true;
    const problem = `another program truncated or deleted a write-ahead log in ${this.directory}`;
    const markerPath = join(this.directory, RESCUE_FILE);
    retryUntil(deadline, () => replaceFile(markerPath, `${problem}\n`));
    // A flush is sure to save all rows only if RocksDB is writing to an intact log when the flush begins. The
    // other program may also destroy another log meanwhile. So the flush is repeated as needed.
    for (
      let intactWalAtFlushStart = 0;
      this.#walGuard.needsFlush;
      retryUntil(deadline, () => this.#walGuard.check())
    ) {
      if (performance.now() > deadline)
        throw new Error(`${problem}, and its data could not be saved in time`);
      if (intactWalAtFlushStart === this.#walGuard.firstIntactWal && intactWalAtFlushStart !== Infinity)
        pause();
      else {
        intactWalAtFlushStart = this.#walGuard.firstIntactWal;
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
 * Retries `step` until the deadline while file descriptors or disk space are lacking. Giving up would lose
 * the rows that are only in memory.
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

function formatWalRestoredWarning(path: string): string {
  return `another program deleted or moved the write-ahead log ${path}. It was restored`;
}
