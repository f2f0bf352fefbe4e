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

const WAITING_BYTES_MAX = 1024 * 1024;
/** The time until a full pipe is tried again. */
const FULL_PIPE_MS = 20;
/** The time until any other failed write is tried again. */
const FAILED_MS = 1000;
/** How long a process that ends waits for the reader of its pipe. */
const LAST_LINES_MS = 500;

let droppedLines = 0;

/** The lines that all logs of this process have dropped. */
export function droppedLogLines(): number {
  return droppedLines;
}

/** Appends lines to a file, a pipe, a socket or a terminal, without waiting for it. */
export class LogOutput {
  readonly #descriptor: number;
  readonly #isFile: boolean;
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /** True while a write is under way or due. */
  #isBusy = false;
  /** The lines that were dropped since the log last said so. */
  #dropped = 0;

  /**
   * @param target A path or a file descriptor.
   * @param recovered Called when lines can be written again, after some were dropped.
   * @throws {NodeJS.ErrnoException} The file can't be opened.
   */
  constructor(
    target: string | number,
    private readonly recovered: (dropped: number) => void,
  ) {
    const descriptor = typeof target === "number" ? target : openSync(target, "a");
    this.#isFile = fstatSync(descriptor).isFile();
    this.#descriptor = this.#isFile ? descriptor : withoutBlocking(descriptor);
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#dropped > 0 || this.#waitingBytes + bytes.length > WAITING_BYTES_MAX) {
      this.#dropped += 1;
      droppedLines += 1;
    } else {
      this.#waiting.push(bytes);
      this.#waitingBytes += bytes.length;
    }
    if (this.#isBusy) return;
    this.#isBusy = true;
    // The lines of one turn share a write, so that `flush` keeps their order.
    if (this.#isFile) setImmediate(() => this.#next());
    else this.#next();
  }

  /** Writes the waiting lines now, because the process ends. The last ones say why. */
  flush(): void {
    const giveUpAt = performance.now() + LAST_LINES_MS;
    let rest = Buffer.concat(this.#waiting.splice(0));
    this.#waitingBytes -= rest.length;
    while (rest.length > 0 && performance.now() < giveUpAt) {
      const { error, written } = tryWrite(this.#descriptor, rest);
      if (error !== null && error.code !== "EAGAIN") return;
      if (error !== null) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_MS);
      rest = rest.subarray(written);
    }
  }

  #next(): void {
    const chunk = this.#waiting.length === 1 ? this.#waiting.pop()! : Buffer.concat(this.#waiting.splice(0));
    if (this.#isFile)
      return write(this.#descriptor, chunk, (error, written) => this.#wrote(chunk, error, written));
    const { error, written } = tryWrite(this.#descriptor, chunk);
    this.#wrote(chunk, error, written);
  }

  #wrote(chunk: Buffer, error: NodeJS.ErrnoException | null, written: number): void {
    const done = error === null ? written : 0;
    this.#waitingBytes -= done;
    if (done < chunk.length) this.#waiting.unshift(chunk.subarray(done));
    if (error !== null)
      return void backgroundClock.setTimer(error.code === "EAGAIN" ? FULL_PIPE_MS : FAILED_MS, () =>
        this.#next(),
      );
    if (this.#waiting.length > 0) return this.#next();
    this.#isBusy = false;
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0) this.recovered(dropped);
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

/** Opens the pipe or terminal once more, because other processes may share the descriptor and change its mode. */
function withoutBlocking(descriptor: number): number {
  try {
    return openSync(
      `/proc/self/fd/${descriptor}`,
      constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY,
    );
  } catch {
    // A socket can't be opened, nor the pipe of another user. Node changes the mode when it makes its own stream.
    if (descriptor === 1) return process.stdout.fd;
    return descriptor === 2 ? process.stderr.fd : descriptor;
  }
}
