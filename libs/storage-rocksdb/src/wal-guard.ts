/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
// RocksDB names its write-ahead logs (WALs) `NUMBER.log`, so jobs that clean up or rotate text logs find
// them. RocksDB doesn't notice: it writes on through its descriptor, and silently opens without those rows
// the next time.
//
// So each WAL gets a *spare* name, a hard link, from which its real name is restored. That also works after a
// crash. A link doesn't help against truncation. Then the rows are only in the memtables, and the database
// has to flush them.
//
// Renaming the WALs would hide them from such jobs. But RocksDB has no setting for their names, and its own
// tools would open a crashed database without them.
import { closeSync, linkSync, openSync, readdirSync, readSync, renameSync, rmSync, statSync } from "node:fs";
import { unlink } from "node:fs/promises";
import { join } from "node:path";
import { hasErrorCode } from "@quorate/base";
import { syncDirectory } from "@quorate/files";
import { HEADER_BYTES } from "./wal-check";

const LOG_SUFFIX = ".log";
/** The file name suffix of a WAL's spare hard link, from which the WAL is restored after a deletion. */
export const SPARE_SUFFIX = ".keep";
/** The value that `sizeOf` returns for a file that doesn't exist. */
const MISSING_FILE_SIZE = -1;

interface WalNames {
  readonly number: number;
  /** The path under which RocksDB knows the WAL. */
  readonly log: string;
  /** The path of the hard link from which a deleted WAL is restored. */
  readonly spare: string;
}

interface Wal extends WalNames {
  /** The WAL's size after RocksDB's last write to it. */
  bytes: number;
  /** True if the WAL was truncated or deleted, and could not be restored. */
  isLost: boolean;
}

export interface WalGuardDependencies {
  /** The number of the oldest WAL that has unflushed rows. RocksDB raises it before it deletes a WAL. */
  readonly oldestNeededWal: () => number;
  readonly onRestored: (path: string) => void;
}

/**
 * Lists the WALs of a closed database that were deleted or replaced by empty files, and that can be restored
 * from their hard links.
 */
export function restorableWals(directory: string): readonly WalNames[] {
  return listWals(directory, SPARE_SUFFIX).filter(({ log, spare }) => sizeOf(log) <= 0 && sizeOf(spare) > 0);
}

/**
 * Removes a WAL's spare hard link. Call this before removing the WAL on purpose, because the WAL would
 * otherwise be restored from the link.
 */
export function removeSpareOf(log: string): void {
  rmSync(log.slice(0, -LOG_SUFFIX.length) + SPARE_SUFFIX, { force: true });
}

export function restoreWals(directory: string, onRestored: (path: string) => void): void {
  if (sizeOf(directory) === MISSING_FILE_SIZE) return;
  const newestLog = listWals(directory, LOG_SUFFIX).at(-1)?.number ?? 0;
  for (const wal of restorableWals(directory)) {
    restoreFromSpareLink(directory, wal);
    // Only the newest WAL is reported, because RocksDB may have deleted an older WAL itself. RocksDB then
    // ignores the restored file, and deletes it again.
    if (wal.number >= newestLog) onRestored(wal.log);
  }
}

/**
 * Restores the WALs of an open database if another program deletes them, and detects when a WAL's content is
 * lost.
 */
export class WalGuard {
  /** The tracked WALs, oldest first. RocksDB writes to the last one. */
  readonly #wals: Wal[] = [];
  /**
   * The number of the first reliable WAL: WALs with lower numbers may have lost rows. After a loss, the value
   * is `Infinity` until RocksDB begins a new WAL.
   */
  #firstIntactWal = 0;
  #pendingLinkRemovals: Promise<unknown> = Promise.resolve();

  /** The database must have been opened just now. Opening flushes all earlier WALs, and begins a new one. */
  constructor(
    private readonly directory: string,
    private readonly dependencies: WalGuardDependencies,
  ) {
    for (const { spare } of listWals(directory, SPARE_SUFFIX)) rmSync(spare, { force: true });
    this.#trackNewWal(0);
  }

  /** True while a restart would lose rows, because they are neither in a table nor in an intact WAL. */
  get needsFlush(): boolean {
    return this.#firstIntactWal > 0 && this.dependencies.oldestNeededWal() < this.#firstIntactWal;
  }

  get firstIntactWal(): number {
    return this.#firstIntactWal;
  }

  /**
   * Checks the newest WAL for truncation. The check must happen before a write. RocksDB writes at the offset
   * that it remembers, so after the write a truncated WAL would have the expected size again.
   */
  beforeWrite(): void {
    const wal = this.#wals.at(-1);
    if (wal?.isLost === false && this.#restoreAndGetSize(wal) !== wal.bytes) this.#markLost(wal);
  }

  /**
   * Checks that the write has reached a WAL. Each write makes the newest WAL grow, or begins a new one. So
   * this also notices a WAL that was deleted before its spare hard link was created.
   */
  afterWrite(): void {
    const wal = this.#wals.at(-1);
    if (wal?.isLost === false) {
      const bytes = this.#restoreAndGetSize(wal);
      if (bytes > wal.bytes) {
        wal.bytes = bytes;
        return;
      }
      if (bytes < wal.bytes) this.#markLost(wal);
    }
    this.#trackNewWal(1);
    this.#removeLinksOfFlushedWals();
  }

  /** Checks all WALs that have unflushed rows. */
  check(): void {
    this.#removeLinksOfFlushedWals();
    for (const wal of this.#wals) {
      if (wal.isLost) continue;
      if (this.#restoreAndGetSize(wal) !== wal.bytes || beginsWithHole(wal.log)) this.#markLost(wal);
      else if (sizeOf(wal.spare) === MISSING_FILE_SIZE) createSpareLink(wal);
    }
  }

  /** Resolves once the guard changes nothing in the directory any more. */
  async whenIdle(): Promise<void> {
    await this.#pendingLinkRemovals;
  }

  #trackNewWal(expectedBytesMin: number): void {
    const newest = listWals(this.directory, LOG_SUFFIX).at(-1);
    if (newest === undefined || newest.number <= (this.#wals.at(-1)?.number ?? 0)) {
      this.#firstIntactWal = Infinity;
      return;
    }
    createSpareLink(newest);
    const wal: Wal = { ...newest, bytes: expectedBytesMin, isLost: false };
    this.#wals.push(wal);
    wal.bytes = this.#restoreAndGetSize(wal);
    if (wal.bytes < expectedBytesMin) this.#markLost(wal);
    else if (this.#firstIntactWal === Infinity) this.#firstIntactWal = wal.number;
  }

  /**
   * Returns the size of a WAL. If only the spare hard link still has the whole content, the WAL is first
   * restored from that link.
   */
  #restoreAndGetSize(wal: Wal): number {
    const bytes = sizeOf(wal.log);
    if (bytes >= wal.bytes || !this.#isNeeded(wal)) return bytes;
    const spareBytes = sizeOf(wal.spare);
    if (spareBytes < wal.bytes) return bytes;
    try {
      restoreFromSpareLink(this.directory, wal);
    } catch (error) {
      // The program that deletes the WALs is still at work.
      if (hasErrorCode(error, ["EEXIST", "ENOENT"])) return bytes;
      throw error;
    }
    this.dependencies.onRestored(wal.log);
    return spareBytes;
  }

  #markLost(wal: Wal): void {
    wal.isLost = true;
    if (this.#isNeeded(wal)) this.#firstIntactWal = Infinity;
  }

  /**
   * Whether a WAL has unflushed rows. Call this after checking the WAL's file, not before. In the other
   * order, RocksDB could flush and delete the WAL between the two checks, and the WAL would wrongly count as
   * lost.
   */
  #isNeeded(wal: Wal): boolean {
    return wal.number >= this.dependencies.oldestNeededWal();
  }

  #removeLinksOfFlushedWals(): void {
    while (this.#wals.length > 1 && !this.#isNeeded(this.#wals[0]!)) {
      // Freeing a large file takes milliseconds, so it runs in the background. If it fails, the next start
      // removes the file.
      const removal = unlink(this.#wals.shift()!.spare).catch(() => undefined);
      this.#pendingLinkRemovals = this.#pendingLinkRemovals.then(() => removal);
    }
  }
}

/** The WALs that have a name with this suffix, oldest first. */
function listWals(directory: string, suffix: string): WalNames[] {
  return readdirSync(directory)
    .filter((name) => name.endsWith(suffix))
    .map((name) => name.slice(0, -suffix.length))
    .filter((digits) => /^\d+$/.test(digits))
    .map((digits) => ({
      number: Number(digits),
      log: join(directory, digits + LOG_SUFFIX),
      spare: join(directory, digits + SPARE_SUFFIX),
    }))
    .sort((a, b) => a.number - b.number);
}

function createSpareLink({ log, spare }: WalNames): void {
  try {
    linkSync(log, spare);
  } catch {
    // Some file systems have no hard links. There a deleted WAL counts as lost, and a flush saves its rows.
  }
}

function restoreFromSpareLink(directory: string, { log, spare }: WalNames): void {
  rmSync(log, { force: true });
  try {
    linkSync(spare, log);
  } catch (error) {
    if (hasErrorCode(error, ["EEXIST", "ENOENT"])) throw error;
    renameSync(spare, log); // the directory may have been copied to a file system without hard links
  }
  syncDirectory(directory);
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? MISSING_FILE_SIZE;
}

/**
 * Whether a WAL begins with zeros. A WAL that was truncated between `beforeWrite` and the write has the right
 * size, but zeros in place of its first record.
 */
function beginsWithHole(path: string): boolean {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, "r");
    const header = new Uint8Array(HEADER_BYTES);
    return readSync(descriptor, header) === HEADER_BYTES && header.every((byte) => byte === 0);
  } catch (error) {
    if (hasErrorCode(error, ["ENOENT"])) return false; // the next check restores it
    throw error;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
