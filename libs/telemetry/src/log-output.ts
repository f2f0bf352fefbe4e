/* eslint-disable quorate/no-blocking-calls -- files are opened at the start, and the descriptors of pipes don't block */
import { constants, fstatSync, openSync, write, writeSync } from "node:fs";
import { backgroundClock } from "@quorate/base";

/**
 * A log that can't be written must neither block nor crash the process: the disk may be full or hang, and the
 * reader of a pipe may be gone or stuck. So lines wait in a bounded buffer. When the buffer is full, further
 * lines are dropped and counted.
 *
 * A file is written on Node's thread pool. A pipe is written on this thread with non-blocking writes, because
 * a pool thread that hangs on a pipe would keep the process from exiting.
 */

const BUFFERED_BYTES_MAX = 1024 * 1024;
/** The delay before a write to a full pipe is retried. */
const FULL_PIPE_RETRY_MS = 20;
/** The delay before a failed write is retried, if the cause was not a full pipe. */
const FAILURE_RETRY_MS = 1000;
/** How long an exiting process waits for the reader of its pipe. */
const FLUSH_TIMEOUT_MS = 500;

let totalDroppedLines = 0;

/** Returns how many log lines all outputs of this process have dropped. */
export function droppedLogLines(): number {
  return totalDroppedLines;
}

/** Appends lines to a file, a pipe, a socket or a terminal, without blocking. */
export class LogOutput {
  readonly #descriptor: number;
  readonly #isFile: boolean;
  readonly #bufferedChunks: Buffer[] = [];
  #bufferedBytes = 0;
  /** True while a write is in progress or scheduled. */
  #isWritePending = false;
  /** How many lines were dropped since the log last reported a drop. */
  #unreportedDroppedLines = 0;

  /**
   * @param target A path or a file descriptor.
   * @param onRecovered Called when lines can be written again, after some were dropped.
   * @throws {NodeJS.ErrnoException} The file can't be opened.
   */
  constructor(
    target: string | number,
    private readonly onRecovered: (dropped: number) => void,
  ) {
    const descriptor = typeof target === "number" ? target : openSync(target, "a");
    this.#isFile = fstatSync(descriptor).isFile();
    this.#descriptor = this.#isFile ? descriptor : reopenNonBlocking(descriptor);
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#unreportedDroppedLines > 0 || this.#bufferedBytes + bytes.length > BUFFERED_BYTES_MAX) {
      this.#unreportedDroppedLines += 1;
      totalDroppedLines += 1;
    } else {
      this.#bufferedChunks.push(bytes);
      this.#bufferedBytes += bytes.length;
    }
    if (this.#isWritePending) return;
    this.#isWritePending = true;
    // The write to a file is deferred to the end of this event loop iteration. If the process exits before
    // then, no asynchronous write has begun, so `flush` can write the iteration's lines in order.
    if (this.#isFile) setImmediate(() => this.#writeNext());
    else this.#writeNext();
  }

  /**
   * Writes the buffered lines synchronously. Called when the process exits, because the last log lines give
   * the reason for the exit.
   */
  flush(): void {
    const deadline = performance.now() + FLUSH_TIMEOUT_MS;
    let remaining = Buffer.concat(this.#bufferedChunks.splice(0));
    this.#bufferedBytes -= remaining.length;
    while (remaining.length > 0 && performance.now() < deadline) {
      const { error, written } = tryWrite(this.#descriptor, remaining);
      if (error !== null && error.code !== "EAGAIN") return;
      if (error !== null) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_RETRY_MS);
      remaining = remaining.subarray(written);
    }
  }

  #writeNext(): void {
    const chunk =
      this.#bufferedChunks.length === 1
        ? this.#bufferedChunks.pop()!
        : Buffer.concat(this.#bufferedChunks.splice(0));
    if (this.#isFile)
      return write(this.#descriptor, chunk, (error, written) => this.#onWritten(chunk, error, written));
    const { error, written } = tryWrite(this.#descriptor, chunk);
    this.#onWritten(chunk, error, written);
  }

  #onWritten(chunk: Buffer, error: NodeJS.ErrnoException | null, written: number): void {
    const writtenBytes = error === null ? written : 0;
    this.#bufferedBytes -= writtenBytes;
    if (writtenBytes < chunk.length) this.#bufferedChunks.unshift(chunk.subarray(writtenBytes));
    if (error !== null) {
      const retryMs = error.code === "EAGAIN" ? FULL_PIPE_RETRY_MS : FAILURE_RETRY_MS;
      backgroundClock.setTimer(retryMs, () => this.#writeNext());
      return;
    }
    if (this.#bufferedChunks.length > 0) return this.#writeNext();
    this.#isWritePending = false;
    const droppedLineCount = this.#unreportedDroppedLines;
    this.#unreportedDroppedLines = 0;
    if (droppedLineCount > 0) this.onRecovered(droppedLineCount);
  }
}

function tryWrite(
  descriptor: number,
  bytes: Buffer,
): { error: NodeJS.ErrnoException | null; written: number } {
  try {
    return { error: null, written: writeSync(descriptor, bytes) };
  } catch (error) {
    return { error: error as NodeJS.ErrnoException, written: 0 };
  }
}

/**
 * Returns a non-blocking descriptor for a pipe or terminal. Opens a new descriptor, because other processes
 * may share the given descriptor and change its blocking mode.
 */
function reopenNonBlocking(descriptor: number): number {
  try {
    return openSync(
      `/proc/self/fd/${descriptor}`,
      constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY,
    );
  } catch {
    // A socket can't be reopened, nor can another user's pipe. But Node makes the descriptor non-blocking
    // when it creates `process.stdout` or `process.stderr`.
    if (descriptor === 1) return process.stdout.fd;
    return descriptor === 2 ? process.stderr.fd : descriptor;
  }
}
