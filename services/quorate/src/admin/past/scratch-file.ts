import { createCipheriv, generateKeySync, randomUUID, type KeyObject } from "node:crypto";
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { invariant, writeUint64 } from "@quorate/base";

const BLOCK_BYTES = 16;

/**
 * A temporary file for data that may be secret. It has no name, so the system frees it when the process ends,
 * also if it is killed. A disk keeps the blocks of a freed file, so it is encrypted with a key that only this
 * process has.
 */
export class ScratchFile implements Disposable {
  size = 0;
  readonly #key: KeyObject = generateKeySync("aes", { length: 256 });
  #descriptor: number | undefined;

  constructor(private readonly directory = tmpdir()) {}

  /**
   * Appends bytes, and returns their position in the file.
   *
   * @throws The directory is read-only or full. Nothing more may be appended then.
   */
  append(bytes: Uint8Array): number {
    if (this.#descriptor === undefined) {
      const path = join(this.directory, `quorate-scratch-${randomUUID()}`);
      this.#descriptor = openSync(path, "wx+", 0o600);
      unlinkSync(path);
    }
    writeFileSync(this.#descriptor, this.#crypt(bytes, this.size));
    this.size += bytes.length;
    return this.size - bytes.length;
  }

  /** Returns fewer bytes only at the end of the file. */
  readonly readAt = (position: number, length: number): Uint8Array => {
    invariant(this.#descriptor !== undefined, "a scratch file is read only while it is open");
    const bytes = Buffer.allocUnsafe(Math.max(Math.min(length, this.size - position), 0));
    const read = readSync(this.#descriptor, bytes, 0, bytes.length, position);
    invariant(read === bytes.length, "a scratch file has all that was appended");
    return this.#crypt(bytes, position);
  };

  [Symbol.dispose](): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  /** Encrypts or decrypts, which is the same in counter mode. */
  #crypt(bytes: Uint8Array, position: number): Uint8Array {
    const counter = new Uint8Array(BLOCK_BYTES);
    writeUint64(counter, 8, Math.floor(position / BLOCK_BYTES));
    const cipher = createCipheriv("aes-256-ctr", this.#key, counter);
    cipher.update(new Uint8Array(position % BLOCK_BYTES));
    return cipher.update(bytes);
  }
}
