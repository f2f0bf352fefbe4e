/* eslint-disable quorate/no-blocking-calls -- files are opened at the start, and the descriptors of pipes don't block */
import { constants, fstatSync, openSync, write, writeSync } from "node:fs";
import { backgroundClock } from "@quorate/base";

/*
 * A log that can't be written must neither stop nor end the process: its disk may be full or hang, and the reader of its pipe may be gone
 * or stuck. So lines wait in a bounded buffer, and further ones are dropped and counted.
 *
 * A file is written by another thread. A pipe is written by this one, without blocking: a thread that hangs in a pipe would keep the process
 * from ending.
 */

const BUFFERED_BYTES_MAX = 1024 * 1024;
/** The time until a full pipe is tried again. */
const FULL_PIPE_RETRY_MS = 20;
/** The time until any other failed write is tried again. */
const FAILURE_RETRY_MS = 1000;
/** How long an exiting process waits for the reader of its pipe. */
const FLUSH_TIMEOUT_MS = 500;

let droppedLines = 0;

/** The lines that all logs of this process have dropped. */
export function droppedLogLines(): number {
  return droppedLines;
}

/** Appends lines to a file, a pipe, a socket or a terminal, without waiting for it. */
export class LogOutput {
  readonly #descriptor: number;
  readonly #isFile: boolean;
  readonly #buffered: Buffer[] = [];
  #bufferedBytes = 0;
  /** True while a write is in progress or scheduled. */
  #isBusy = false;
  /** How many lines were dropped since the log last reported a drop. */
  #dropped = 0;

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
    if (this.#dropped > 0 || this.#bufferedBytes + bytes.length > BUFFERED_BYTES_MAX) {
      this.#dropped += 1;
      droppedLines += 1;
    } else {
      this.#buffered.push(bytes);
      this.#bufferedBytes += bytes.length;
    }
    if (this.#isBusy) return;
    this.#isBusy = true;
    // The lines of one event loop iteration share a write, so that `flush` keeps their order.
    if (this.#isFile) setImmediate(() => this.#writeNext());
    else this.#writeNext();
  }

  /** Writes the buffered lines synchronously, because the process is exiting. The last lines say why. */
  flush(): void {
    const deadline = performance.now() + FLUSH_TIMEOUT_MS;
    let remaining = Buffer.concat(this.#buffered.splice(0));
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
      this.#buffered.length === 1 ? this.#buffered.pop()! : Buffer.concat(this.#buffered.splice(0));
    if (this.#isFile)
      return write(this.#descriptor, chunk, (error, written) => this.#onWritten(chunk, error, written));
    const { error, written } = tryWrite(this.#descriptor, chunk);
    this.#onWritten(chunk, error, written);
  }

  #onWritten(chunk: Buffer, error: NodeJS.ErrnoException | null, written: number): void {
    const writtenBytes = error === null ? written : 0;
    this.#bufferedBytes -= writtenBytes;
    if (writtenBytes < chunk.length) this.#buffered.unshift(chunk.subarray(writtenBytes));
    if (error !== null) {
      const retryMs = error.code === "EAGAIN" ? FULL_PIPE_RETRY_MS : FAILURE_RETRY_MS;
      backgroundClock.setTimer(retryMs, () => this.#writeNext());
      return;
    }
    if (this.#buffered.length > 0) return this.#writeNext();
    this.#isBusy = false;
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0) this.onRecovered(dropped);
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
 * Returns a non-blocking descriptor for a pipe or terminal. It opens a new one, because other processes may
 * share the given descriptor and change its mode.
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
