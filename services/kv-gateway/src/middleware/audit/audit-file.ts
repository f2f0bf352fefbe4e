import { close, fstat, fstatSync, open, openSync, readSync, write, writeSync } from "node:fs";
import { rename, rm, stat } from "node:fs/promises";
import { promisify } from "node:util";
import type { Clock, Timer } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";

export interface AuditFileOptions {
  /** The file that is written. Earlier ones are called `path.1`, `path.2` and so on, the newest first. */
  readonly path: string;
  /** The file is replaced before it would grow beyond this size, in bytes. */
  readonly fileBytesMax: number;
  /** How many files are kept, with the current one. */
  readonly filesMax: number;
}

/** Lines that may wait for the disk, in bytes. */
export const BACKLOG_BYTES_MAX = 16 * 1024 * 1024;
/** How long the file waits after a failed write before it tries again. */
const RETRY_MS = 1000;
/** A write first checks that the file is still in its place, unless the last check is more recent than this. */
const CHECK_MS = 1000;
const LINE_FEED = 0x0a;

// The last lines are written at the exit of the process, which needs a plain descriptor.
const openAsync = promisify(open);
const closeAsync = promisify(close);
const fstatAsync = promisify(fstat);
const writeAsync = promisify(write);

/**
 * A file of lines that is replaced when it is full. All lines of one turn of the event loop are written together, without
 * waiting for the disk. Lines that can't be written wait until they can.
 */
export class AuditFile {
  #descriptor: number;
  #size: number;
  #waiting: string[] = [];
  /** Bytes of the lines that wait, and of those that are being written. */
  #backlogBytes = 0;
  /** What is being written, or was when a write failed. */
  #chunk: Buffer | undefined;
  #written = 0;
  #writing = Promise.resolve();
  #isScheduled = false;
  #hasRefused = false;
  #retry: Timer | undefined;
  #checkedAt = -Infinity;
  /** True while the chunk waits for a check. */
  #isChecking = false;
  #failure: string | undefined;
  #idle: (() => void) | undefined;

  /** @throws {NodeJS.ErrnoException} The file can't be opened. */
  constructor(
    private readonly options: AuditFileOptions,
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, "info" | "warn" | "error">,
    /** Called when there is room again after {@link AuditFile.append} has refused a line. */
    private readonly roomAgain: () => void,
  ) {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#descriptor = openSync(options.path, "a+", 0o600);
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#size = fstatSync(this.#descriptor).size;
    if (this.#endsWithinLine()) this.#waiting.push("");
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
      this.#hasRefused = true;
      return false;
    }
    this.#backlogBytes += bytes;
    this.#waiting.push(line);
    this.#schedule();
    return true;
  }

  /** Writes what waits, unless the disk refuses it. @returns The number of lines that were not written. */
  async close(): Promise<number> {
    await this.#writing; // it may be another try after a failure
    if (this.#failure === undefined && (this.#chunk !== undefined || this.#waiting.length > 0)) {
      const idle = new Promise<void>((resolve) => (this.#idle = resolve));
      this.#schedule();
      await idle;
    }
    this.#retry?.cancel();
    process.off("exit", this.#onExit);
    await closeAsync(this.#descriptor);
    const left = this.#chunk?.subarray(this.#written).filter((byte) => byte === LINE_FEED).length ?? 0;
    return left + this.#waiting.length;
  }

  /** An unexpected error ends the process at once, but its last entries matter most. */
  readonly #onExit = (): void => {
    // A chunk of which a part is written ends within a line.
    if (this.#chunk !== undefined && this.#written > 0) return;
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#isChecking) writeSync(this.#descriptor, this.#chunk!);
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#waiting.length > 0) writeSync(this.#descriptor, linesOf(this.#waiting));
    } catch {
      // Nobody is left to be told.
    }
  };

  #schedule(): void {
    if (this.#isScheduled || this.#chunk !== undefined) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#next();
    });
  }

  #next(): void {
    if (this.#chunk !== undefined) return;
    if (this.#waiting.length === 0) {
      this.#idle?.();
      return;
    }
    this.#chunk = linesOf(this.#waiting);
    this.#waiting = [];
    this.#written = 0;
    this.#writing = this.#write(this.#chunk);
  }

  /** @param isRetry An earlier write of this chunk has failed. */
  async #write(chunk: Buffer, isRetry = false): Promise<void> {
    try {
      if (isRetry || this.#isFullFor(chunk) || this.clock.now() - this.#checkedAt >= CHECK_MS) {
        this.#checkedAt = this.clock.now();
        this.#isChecking = true;
        await this.#checkFile(chunk).finally(() => (this.#isChecking = false));
      }
      if (this.#isFullFor(chunk)) await this.#replace();
      // A full disk takes the first part of a chunk, and refuses the rest in the next call.
      while (this.#written < chunk.length) {
        const left = chunk.length - this.#written;
        const { bytesWritten } = await writeAsync(this.#descriptor, chunk, this.#written, left, null);
        this.#size += bytesWritten;
        this.#written += bytesWritten;
      }
    } catch (error) {
      return this.#failed(error as Error);
    }
    this.#succeeded(chunk);
  }

  #isFullFor(chunk: Buffer): boolean {
    return this.#written === 0 && this.#size > 0 && this.#size + chunk.length > this.options.fileBytesMax;
  }

  #succeeded(chunk: Buffer): void {
    this.#chunk = undefined;
    this.#backlogBytes = Math.max(0, this.#backlogBytes - chunk.length);
    const { path } = this.options;
    if (this.#failure !== undefined) this.logger.info("the audit log is written again", { path });
    this.#failure = undefined;
    if (this.#hasRefused) {
      this.#hasRefused = false;
      this.roomAgain();
    }
    this.#next();
  }

  #failed(error: Error): void {
    const { path } = this.options;
    if (this.#failure !== error.message)
      this.logger.error("can't write the audit log: its entries wait in memory", {
        path,
        reason: error.message,
      });
    this.#failure = error.message;
    if (this.#idle !== undefined) return this.#idle();
    this.#retry = this.clock.setTimer(RETRY_MS, () => {
      this.#writing = this.#write(this.#chunk!, true);
    });
  }

  /** Somebody may have deleted, renamed or truncated the file. Writing then goes on with a whole line. */
  async #checkFile(chunk: Buffer): Promise<void> {
    const { path } = this.options;
    const current = await stat(path).catch(unlessMissing);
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

  /** Renames all files by one, deletes the oldest, and begins a new one. */
  async #replace(): Promise<void> {
    const { path, filesMax } = this.options;
    const nameOf = (age: number): string => (age === 0 ? path : `${path}.${age}`);
    await rm(nameOf(filesMax - 1), { force: true });
    for (let age = filesMax - 2; age >= 0; age -= 1)
      await rename(nameOf(age), nameOf(age + 1)).catch(unlessMissing);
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

function unlessMissing(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  return undefined;
}

function linesOf(lines: readonly string[]): Buffer {
  return Buffer.from(`${lines.join("\n")}\n`);
}
