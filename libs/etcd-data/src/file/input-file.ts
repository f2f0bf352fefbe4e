/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";

/** A file that is read in parts. */
export class InputFile implements Disposable {
  readonly size: number;
  readonly #descriptor: number;

  constructor(readonly path: string) {
    this.#descriptor = openSync(path, "r");
    readSync(this.#descriptor, new Uint8Array(1)); // a directory can be opened, but not read
    this.size = fstatSync(this.#descriptor).size;
  }

  /** Returns up to `length` bytes in a new array. */
  readonly readAt = (offset: number, length: number): Uint8Array => {
    const bytes = new Uint8Array(length);
    let read = 0;
    for (let more = 1; more > 0 && read < length; read += more)
      more = readSync(this.#descriptor, bytes, read, length - read, offset + read);
    return bytes.subarray(0, read);
  };

  [Symbol.dispose](): void {
    closeSync(this.#descriptor);
  }
}
