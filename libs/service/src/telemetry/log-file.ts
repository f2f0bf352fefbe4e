import { openSync, write, writeSync } from "node:fs";

/** Lines that wait for a disk that is full or hangs, in bytes. Further ones are dropped. */
const WAITING_BYTES_MAX = 1024 * 1024;

/** Appends lines to a file without waiting for the disk. A log that can't be written must neither stop nor end the process. */
export class LogFile {
  readonly #descriptor: number;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #isBusy = false;

  /** @throws {NodeJS.ErrnoException} The file can't be opened. */
  constructor(path: string) {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    this.#descriptor = openSync(path, "a");
    process.on("exit", () => this.#writeLast());
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#waitingBytes + bytes.length <= WAITING_BYTES_MAX) {
      this.#waiting.push(bytes);
      this.#waitingBytes += bytes.length;
    }
    if (this.#isBusy) return;
    this.#isBusy = true;
    setImmediate(() => this.#next());
  }

  /** After a failure, the next line tries again. */
  #next(): void {
    const chunk = Buffer.concat(this.#waiting.splice(0));
    write(this.#descriptor, chunk, (error, written) => {
      const done = error === null ? written : 0;
      this.#waitingBytes -= done;
      if (done < chunk.length) this.#waiting.unshift(chunk.subarray(done));
      this.#isBusy = error === null && this.#waiting.length > 0;
      if (this.#isBusy) this.#next();
    });
  }

  /** The last lines say why the process ends. */
  #writeLast(): void {
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- the process ends
      if (this.#waiting.length > 0) writeSync(this.#descriptor, Buffer.concat(this.#waiting.splice(0)));
    } catch {
      // Nobody is left to be told.
    }
  }
}
