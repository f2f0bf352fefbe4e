/* eslint-disable quorate/no-blocking-calls -- runs only at process startup, or in a CLI command */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";

/** A read-only file with synchronous reads at any offset. */
export class InputFile implements Disposable {
  readonly size: number;
  readonly inode: bigint;
  readonly #descriptor: number;

  constructor(readonly path: string) {
    this.#descriptor = openSync(path, "r");
    // Fails early if the path is a directory, which can be opened but not read.
    readSync(this.#descriptor, new Uint8Array(1));
    const { size, ino } = fstatSync(this.#descriptor, { bigint: true });
    this.size = Number(size);
    this.inode = ino;
  }

  /** Returns up to `length` bytes in a new array. */
  readonly readAt = (offset: number, length: number): Uint8Array => {
    const bytes = new Uint8Array(length);
    return bytes.subarray(0, this.readInto(bytes, offset));
  };

  /**
   * Fills `bytes` with the file's content from `offset` on.
   *
   * @returns The number of bytes read, which is less than `bytes.length` only at the end of the file.
   */
  readInto(bytes: Uint8Array, offset: number): number {
    let totalBytes = 0;
    while (totalBytes < bytes.length) {
      const bytesRead = readSync(
        this.#descriptor,
        bytes,
        totalBytes,
        bytes.length - totalBytes,
        offset + totalBytes,
      );
      if (bytesRead === 0) break;
      totalBytes += bytesRead;
    }
    return totalBytes;
  }

  [Symbol.dispose](): void {
    closeSync(this.#descriptor);
  }
}
