import { close, fstat, fstatSync, open, openSync, readSync, write, writeSync } from "node:fs";
import { rename, rm, stat } from "node:fs/promises";
import { promisify } from "node:util";
import type { Clock, Timer } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";

export interface AuditFileOptions {
  /**
   * The path of the current audit file. Rotated files are named `path.1` (the newest), `path.2` and so on.
   */
  readonly path: string;
  /** The file is rotated before it would grow beyond this size, in bytes. */
  readonly fileBytesMax: number;
  /** The maximum number of files to keep, including the current file. */
  readonly filesMax: number;
}

/** The limit for the lines that wait to be written, in bytes. */
export const BACKLOG_BYTES_MAX = 16 * 1024 * 1024;
/** How long the file waits after a failed write before it tries again. */
const WRITE_RETRY_DELAY_MS = 1000;
/**
 * The minimum interval between two checks of whether the audit file was deleted, renamed or truncated. The
 * check has no timer: the first write after this interval runs it.
 */
const FILE_CHECK_INTERVAL_MS = 1000;
const LINE_FEED = 0x0a;

// The callback API is used instead of `FileHandle`, because the last lines are written synchronously at
// process exit, which needs a plain file descriptor.
const openAsync = promisify(open);
const closeAsync = promisify(close);
const fstatAsync = promisify(fstat);
const writeAsync = promisify(write);

/**
 * An append-only file of lines that is rotated when it is full. All lines of one turn of the event loop are
 * written together, without an fsync. If a write fails, the lines stay in memory and the write is retried.
 */
export class AuditFile {
  #fileDescriptor: number;
  #fileBytes: number;
  #pendingLines: string[] = [];
  /** Bytes of the lines that wait, and of those that are being written. */
  #backlogBytes = 0;
  /** The bytes that are currently being written, or that wait for a retry after a failed write. */
  #currentChunk: Buffer | undefined;
  #writtenChunkBytes = 0;
  #currentWrite = Promise.resolve();
  #isWriteScheduled = false;
  #hasDroppedLines = false;
  #retryTimer: Timer | undefined;
  #fileCheckedAt = -Infinity;
  /** True while the current chunk waits for the check that the file wasn't deleted, renamed or truncated. */
  #isCheckingFile = false;
  #lastWriteError: string | undefined;
  /** Set while `close` waits. Called when all lines are written, or when a write fails. */
  #onIdle: (() => void) | undefined;

  /** @throws {NodeJS.ErrnoException} The file can't be opened. */
  constructor(
    private readonly options: AuditFileOptions,
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, "info" | "warn" | "error">,
    /** Called after {@link AuditFile.append} has dropped lines, as soon as the backlog has room again. */
    private readonly onRecovered: () => void,
  ) {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#fileDescriptor = openSync(options.path, "a+", 0o600);
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#fileBytes = fstatSync(this.#fileDescriptor).size;
    if (this.#endsWithinLine()) this.#pendingLines.push("");
    process.on("exit", this.#onExit);
  }

  /** True if the last write failed, or if the backlog is so large that the disk can't keep up. */
  get isBehind(): boolean {
    return this.#lastWriteError !== undefined || this.#backlogBytes > BACKLOG_BYTES_MAX / 2;
  }

  /**
   * Adds a line, which is written at the end of this turn of the event loop.
   *
   * @returns False if the backlog is full. The line is then lost.
   */
  append(line: string): boolean {
    const bytes = Buffer.byteLength(line) + 1;
    if (this.#backlogBytes + bytes > BACKLOG_BYTES_MAX) {
      this.#hasDroppedLines = true;
      return false;
    }
    this.#backlogBytes += bytes;
    this.#pendingLines.push(line);
    this.#scheduleWrite();
    return true;
  }

  /**
   * Writes the pending lines, unless the disk refuses them.
   *
   * @returns The number of lines that were not written.
   */
  async close(): Promise<number> {
    await this.#currentWrite; // the running write may be a retry after a failure
    if (
      this.#lastWriteError === undefined &&
      (this.#currentChunk !== undefined || this.#pendingLines.length > 0)
    ) {
      const idle = new Promise<void>((resolve) => (this.#onIdle = resolve));
      this.#scheduleWrite();
      await idle;
    }
    this.#retryTimer?.cancel();
    process.off("exit", this.#onExit);
    await closeAsync(this.#fileDescriptor);
    const unwrittenLineCount =
      this.#currentChunk?.subarray(this.#writtenChunkBytes).filter((byte) => byte === LINE_FEED).length ?? 0;
    return unwrittenLineCount + this.#pendingLines.length;
  }

  /**
   * Writes the pending lines synchronously when the process exits. An unexpected error ends the process at
   * once, and the entries just before such an error matter most.
   */
  readonly #onExit = (): void => {
    // If a chunk is partly written, the file may end in the middle of a line. Appending more lines would then
    // corrupt them.
    if (this.#currentChunk !== undefined && this.#writtenChunkBytes > 0) return;
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#isCheckingFile) writeSync(this.#fileDescriptor, this.#currentChunk!);
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#pendingLines.length > 0) writeSync(this.#fileDescriptor, encodeLines(this.#pendingLines));
    } catch {
      // The process is exiting, so the error can't be reported.
    }
  };

  #scheduleWrite(): void {
    if (this.#isWriteScheduled || this.#currentChunk !== undefined) return;
    this.#isWriteScheduled = true;
    setImmediate(() => {
      this.#isWriteScheduled = false;
      this.#writeNextChunk();
    });
  }

  #writeNextChunk(): void {
    if (this.#currentChunk !== undefined) return;
    if (this.#pendingLines.length === 0) {
      this.#onIdle?.();
      return;
    }
    this.#currentChunk = encodeLines(this.#pendingLines);
    this.#pendingLines = [];
    this.#writtenChunkBytes = 0;
    this.#currentWrite = this.#write(this.#currentChunk);
  }

  /**
   * Writes a chunk, and rotates the file first if needed.
   *
   * @param isRetry An earlier write of this chunk has failed.
   */
  async #write(chunk: Buffer, isRetry = false): Promise<void> {
    try {
      if (
        isRetry ||
        this.#needsRotation(chunk) ||
        this.clock.now() - this.#fileCheckedAt >= FILE_CHECK_INTERVAL_MS
      ) {
        this.#fileCheckedAt = this.clock.now();
        this.#isCheckingFile = true;
        await this.#checkFile(chunk).finally(() => (this.#isCheckingFile = false));
      }
      if (this.#needsRotation(chunk)) await this.#rotate();
      // A write may be partial: a full disk accepts the first part of a chunk, and fails only the next call.
      while (this.#writtenChunkBytes < chunk.length) {
        const remainingBytes = chunk.length - this.#writtenChunkBytes;
        const { bytesWritten } = await writeAsync(
          this.#fileDescriptor,
          chunk,
          this.#writtenChunkBytes,
          remainingBytes,
          null,
        );
        this.#fileBytes += bytesWritten;
        this.#writtenChunkBytes += bytesWritten;
      }
    } catch (error) {
      return this.#onWriteFailed(error as Error);
    }
    this.#onWriteSucceeded(chunk);
  }

  #needsRotation(chunk: Buffer): boolean {
    return (
      this.#writtenChunkBytes === 0 &&
      this.#fileBytes > 0 &&
      this.#fileBytes + chunk.length > this.options.fileBytesMax
    );
  }

  #onWriteSucceeded(chunk: Buffer): void {
    this.#currentChunk = undefined;
    this.#backlogBytes = Math.max(0, this.#backlogBytes - chunk.length);
    const { path } = this.options;
    if (this.#lastWriteError !== undefined) this.logger.info("the audit log is written again", { path });
    this.#lastWriteError = undefined;
    if (this.#hasDroppedLines) {
      this.#hasDroppedLines = false;
      this.onRecovered();
    }
    this.#writeNextChunk();
  }

  #onWriteFailed(error: Error): void {
    const { path } = this.options;
    if (this.#lastWriteError !== error.message)
      this.logger.error("can't write the audit log: its entries wait in memory", {
        path,
        reason: error.message,
      });
    this.#lastWriteError = error.message;
    if (this.#onIdle !== undefined) return this.#onIdle();
    this.#retryTimer = this.clock.setTimer(WRITE_RETRY_DELAY_MS, () => {
      this.#currentWrite = this.#write(this.#currentChunk!, true);
    });
  }

  /**
   * Handles a file that somebody has deleted, renamed or truncated. Writing then resumes at the start of a
   * line.
   *
   * @param chunk The audit lines that are being written. A line of it that was only partly written is written
   *   again in full.
   */
  async #checkFile(chunk: Buffer): Promise<void> {
    const { path } = this.options;
    const statsAtPath = await stat(path).catch(ignoreNotFound);
    const { ino, dev, size } = await fstatAsync(this.#fileDescriptor);
    if (statsAtPath?.ino !== ino || statsAtPath.dev !== dev) {
      await this.#reopen();
      this.logger.warn("the audit log was deleted or renamed: writing to a new file", { path });
    } else if (statsAtPath.isFile() && size < this.#fileBytes) {
      this.#fileBytes = size;
      this.logger.warn("the audit log was truncated: earlier entries are missing from it", { path });
    } else return;
    if (this.#writtenChunkBytes > 0)
      this.#writtenChunkBytes = chunk.lastIndexOf(LINE_FEED, this.#writtenChunkBytes - 1) + 1;
  }

  /** Rotates the files: deletes the oldest, shifts the numbers of the others, and opens a new one. */
  async #rotate(): Promise<void> {
    const { path, filesMax } = this.options;
    const rotatedPath = (fileNumber: number): string => (fileNumber === 0 ? path : `${path}.${fileNumber}`);
    await rm(rotatedPath(filesMax - 1), { force: true });
    for (let fileNumber = filesMax - 2; fileNumber >= 0; fileNumber -= 1)
      await rename(rotatedPath(fileNumber), rotatedPath(fileNumber + 1)).catch(ignoreNotFound);
    await this.#reopen();
  }

  async #reopen(): Promise<void> {
    const oldDescriptor = this.#fileDescriptor;
    this.#fileDescriptor = await openAsync(this.options.path, "a+", 0o600);
    this.#fileBytes = (await fstatAsync(this.#fileDescriptor)).size;
    await closeAsync(oldDescriptor);
  }

  /** True if the file ends in the middle of a line, because an earlier process ended during a write. */
  #endsWithinLine(): boolean {
    if (this.#fileBytes === 0) return false;
    const lastByte = Buffer.alloc(1);
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    readSync(this.#fileDescriptor, lastByte, 0, 1, this.#fileBytes - 1);
    return lastByte[0] !== LINE_FEED;
  }
}

function ignoreNotFound(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  return undefined;
}

function encodeLines(lines: readonly string[]): Buffer {
  return Buffer.from(`${lines.join("\n")}\n`);
}
