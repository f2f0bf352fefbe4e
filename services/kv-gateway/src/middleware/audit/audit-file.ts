import { close, fstat, fstatSync, open, openSync, readSync, write, writeSync } from "node:fs";
import { rename, rm, stat } from "node:fs/promises";
import { promisify } from "node:util";
import type { Clock, Timer } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";

export interface AuditFileOptions {
  /** The file that is written. Earlier ones are called `path.1`, `path.2` and so on, the newest first. */
  readonly path: string;
  /** The file is rotated before it would grow beyond this size, in bytes. */
  readonly fileBytesMax: number;
  /** How many files are kept, with the current one. */
  readonly filesMax: number;
}

/** The limit for the lines that wait to be written, in bytes. */
export const BACKLOG_BYTES_MAX = 16 * 1024 * 1024;
/** How long the file waits after a failed write before it tries again. */
const RETRY_MS = 1000;
/** How often, at most, a write first checks that the file wasn't deleted, renamed or truncated. */
const FILE_CHECK_INTERVAL_MS = 1000;
const LINE_FEED = 0x0a;

// The last lines are written at the exit of the process, which needs a plain descriptor.
const openAsync = promisify(open);
const closeAsync = promisify(close);
const fstatAsync = promisify(fstat);
const writeAsync = promisify(write);

/**
 * A file of lines that is rotated when it is full. All lines of one turn of the event loop are written
 * together, without waiting for the disk. Lines that can't be written wait until they can.
 */
export class AuditFile {
  #descriptor: number;
  #size: number;
  #pendingLines: string[] = [];
  /** Bytes of the lines that wait, and of those that are being written. */
  #backlogBytes = 0;
  /** The bytes that are being written, or were when a write failed. */
  #chunk: Buffer | undefined;
  #written = 0;
  #writing = Promise.resolve();
  #isScheduled = false;
  #hasDroppedLines = false;
  #retry: Timer | undefined;
  #checkedAt = -Infinity;
  /** True while the chunk waits for a check. */
  #isChecking = false;
  #failure: string | undefined;
  #onIdle: (() => void) | undefined;

  /** @throws {NodeJS.ErrnoException} The file can't be opened. */
  constructor(
    private readonly options: AuditFileOptions,
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, "info" | "warn" | "error">,
    /** Called when the backlog has shrunk after {@link AuditFile.append} has refused a line. */
    private readonly onRecovered: () => void,
  ) {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#descriptor = openSync(options.path, "a+", 0o600);
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#size = fstatSync(this.#descriptor).size;
    if (this.#endsWithinLine()) this.#pendingLines.push("");
    process.on("exit", this.#onExit);
  }

  /** True if the last write failed, or if so much waits that the disk can't keep up. */
  get isBehind(): boolean {
    return this.#failure !== undefined || this.#backlogBytes > BACKLOG_BYTES_MAX / 2;
  }

  /**
   * Adds a line, which is written at the end of this turn of the event loop.
   *
   * @returns False if too much waits already. The line is lost.
   */
  append(line: string): boolean {
    const bytes = Buffer.byteLength(line) + 1;
    if (this.#backlogBytes + bytes > BACKLOG_BYTES_MAX) {
      this.#hasDroppedLines = true;
      return false;
    }
    this.#backlogBytes += bytes;
    this.#pendingLines.push(line);
    this.#schedule();
    return true;
  }

  /**
   * Writes the pending lines, unless the disk refuses them.
   *
   * @returns The number of lines that were not written.
   */
  async close(): Promise<number> {
    await this.#writing; // it may be another try after a failure
    if (this.#failure === undefined && (this.#chunk !== undefined || this.#pendingLines.length > 0)) {
      const idle = new Promise<void>((resolve) => (this.#onIdle = resolve));
      this.#schedule();
      await idle;
    }
    this.#retry?.cancel();
    process.off("exit", this.#onExit);
    await closeAsync(this.#descriptor);
    const unwrittenLines =
      this.#chunk?.subarray(this.#written).filter((byte) => byte === LINE_FEED).length ?? 0;
    return unwrittenLines + this.#pendingLines.length;
  }

  /**
   * Writes the pending lines synchronously at exit. An unexpected error ends the process at once, but its
   * last entries matter most.
   */
  readonly #onExit = (): void => {
    // A chunk of which a part is written ends within a line.
    if (this.#chunk !== undefined && this.#written > 0) return;
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#isChecking) writeSync(this.#descriptor, this.#chunk!);
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#pendingLines.length > 0) writeSync(this.#descriptor, encodeLines(this.#pendingLines));
    } catch {
      // The process is exiting, so the error can't be reported.
    }
  };

  #schedule(): void {
    if (this.#isScheduled || this.#chunk !== undefined) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#writeNextChunk();
    });
  }

  #writeNextChunk(): void {
    if (this.#chunk !== undefined) return;
    if (this.#pendingLines.length === 0) {
      this.#onIdle?.();
      return;
    }
    this.#chunk = encodeLines(this.#pendingLines);
    this.#pendingLines = [];
    this.#written = 0;
    this.#writing = this.#write(this.#chunk);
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
        this.clock.now() - this.#checkedAt >= FILE_CHECK_INTERVAL_MS
      ) {
        this.#checkedAt = this.clock.now();
        this.#isChecking = true;
        await this.#checkFile(chunk).finally(() => (this.#isChecking = false));
      }
      if (this.#needsRotation(chunk)) await this.#rotate();
      // A full disk takes the first part of a chunk, and refuses the rest in the next call.
      while (this.#written < chunk.length) {
        const remainingBytes = chunk.length - this.#written;
        const { bytesWritten } = await writeAsync(
          this.#descriptor,
          chunk,
          this.#written,
          remainingBytes,
          null,
        );
        this.#size += bytesWritten;
        this.#written += bytesWritten;
      }
    } catch (error) {
      return this.#failed(error as Error);
    }
    this.#succeeded(chunk);
  }

  #needsRotation(chunk: Buffer): boolean {
    return this.#written === 0 && this.#size > 0 && this.#size + chunk.length > this.options.fileBytesMax;
  }

  #succeeded(chunk: Buffer): void {
    this.#chunk = undefined;
    this.#backlogBytes = Math.max(0, this.#backlogBytes - chunk.length);
    const { path } = this.options;
    if (this.#failure !== undefined) this.logger.info("the audit log is written again", { path });
    this.#failure = undefined;
    if (this.#hasDroppedLines) {
      this.#hasDroppedLines = false;
      this.onRecovered();
    }
    this.#writeNextChunk();
  }

  #failed(error: Error): void {
    const { path } = this.options;
    if (this.#failure !== error.message)
      this.logger.error("can't write the audit log: its entries wait in memory", {
        path,
        reason: error.message,
      });
    this.#failure = error.message;
    if (this.#onIdle !== undefined) return this.#onIdle();
    this.#retry = this.clock.setTimer(RETRY_MS, () => {
      this.#writing = this.#write(this.#chunk!, true);
    });
  }

  /**
   * Handles a file that somebody has deleted, renamed or truncated. Writing then resumes at the start of a
   * line.
   */
  async #checkFile(chunk: Buffer): Promise<void> {
    const { path } = this.options;
    const current = await stat(path).catch(ignoreNotFound);
    const { ino, dev, size } = await fstatAsync(this.#descriptor);
    if (current?.ino !== ino || current.dev !== dev) {
      await this.#open();
      this.logger.warn("the audit log was deleted or renamed: writing to a new file", { path });
    } else if (current.isFile() && size < this.#size) {
      this.#size = size;
      this.logger.warn("the audit log was truncated: earlier entries are missing from it", { path });
    } else return;
    if (this.#written > 0) this.#written = chunk.lastIndexOf(LINE_FEED, this.#written - 1) + 1;
  }

  /** Rotates the files: deletes the oldest, shifts the numbers of the others, and opens a new one. */
  async #rotate(): Promise<void> {
    const { path, filesMax } = this.options;
    const rotatedPath = (age: number): string => (age === 0 ? path : `${path}.${age}`);
    await rm(rotatedPath(filesMax - 1), { force: true });
    for (let age = filesMax - 2; age >= 0; age -= 1)
      await rename(rotatedPath(age), rotatedPath(age + 1)).catch(ignoreNotFound);
    await this.#open();
  }

  async #open(): Promise<void> {
    const former = this.#descriptor;
    this.#descriptor = await openAsync(this.options.path, "a+", 0o600);
    this.#size = (await fstatAsync(this.#descriptor)).size;
    await closeAsync(former);
  }

  /** True if the process ended while it wrote a line. */
  #endsWithinLine(): boolean {
    if (this.#size === 0) return false;
    const last = Buffer.alloc(1);
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    readSync(this.#descriptor, last, 0, 1, this.#size - 1);
    return last[0] !== LINE_FEED;
  }
}

function ignoreNotFound(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  return undefined;
}

function encodeLines(lines: readonly string[]): Buffer {
  return Buffer.from(`${lines.join("\n")}\n`);
}
