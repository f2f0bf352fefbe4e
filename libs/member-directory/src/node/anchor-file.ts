/* eslint-disable quorate/no-blocking-calls -- runs in the log writer thread, or before the member starts */
import {
  closeSync,
  existsSync,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  openSync,
  readFileSync,
  readSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "@quorate/base";
import { syncDirectory } from "@quorate/files";
import { StorageOpenError, StorageWriteError, type AnchorMedium } from "@quorate/storage";

/**
 * The anchor file: a small file beside a member's databases that records the term, the vote and the end of
 * the log, to detect a log that has lost entries. Only the thread that opened the file may use this object.
 */
export class AnchorFile implements AnchorMedium {
  #fileDescriptor: number | undefined;

  constructor(readonly location: string) {}

  read(): Uint8Array {
    try {
      this.#fileDescriptor = openSync(this.location, "r+");
      return readFileSync(this.#fileDescriptor);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return new Uint8Array(0);
      throw new StorageOpenError(`Cannot read the anchor in ${this.location}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }

  write(offset: number, bytes: Uint8Array): void {
    try {
      if (this.#fileDescriptor === undefined) return this.#create(offset, bytes);
      writeAll(this.#fileDescriptor, bytes, offset);
      fdatasyncSync(this.#fileDescriptor);
      this.#restoreIfDeleted(this.#fileDescriptor);
    } catch (error) {
      throw new StorageWriteError(
        `A write to the anchor in ${this.location} failed. The contents of the disk are unknown until a restart. ` +
          `(${messageOf(error)})`,
        { cause: error },
      );
    }
  }

  [Symbol.dispose](): void {
    if (this.#fileDescriptor !== undefined) closeSync(this.#fileDescriptor);
    this.#fileDescriptor = undefined;
  }

  /**
   * Recreates the anchor file if something, such as a cleanup job, has deleted it. A member refuses to start
   * without this file.
   */
  #restoreIfDeleted(fileDescriptor: number): void {
    if (existsSync(this.location)) return;
    const fileContent = new Uint8Array(fstatSync(fileDescriptor).size);
    readSync(fileDescriptor, fileContent, 0, fileContent.length, 0);
    this.#create(0, fileContent);
    closeSync(fileDescriptor);
  }

  /**
   * Creates the file with its first content. The directory is synced too, because the name of a new file is
   * durable only after that.
   */
  #create(offset: number, bytes: Uint8Array): void {
    this.#fileDescriptor = openSync(this.location, "wx+", 0o600);
    writeAll(this.#fileDescriptor, bytes, offset);
    fsyncSync(this.#fileDescriptor);
    syncDirectory(dirname(this.location));
  }
}

function writeAll(fileDescriptor: number, bytes: Uint8Array, offset: number): void {
  for (let writtenBytes = 0; writtenBytes < bytes.length;)
    writtenBytes += writeSync(
      fileDescriptor,
      bytes,
      writtenBytes,
      bytes.length - writtenBytes,
      offset + writtenBytes,
    );
}
