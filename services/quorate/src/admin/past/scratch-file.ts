import { createCipheriv, generateKeySync, randomUUID, type KeyObject } from "node:crypto";
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { invariant, writeUint64 } from "@quorate/base";

const AES_BLOCK_BYTES = 16;

/**
 * A temporary file for data that may be secret. The file is unlinked at once, so the system frees it when the
 * process ends, even after a kill. Freed blocks stay on the disk, so the data are encrypted with a key that
 * only this process has.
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
    writeFileSync(this.#descriptor, this.#applyCipher(bytes, this.size));
    this.size += bytes.length;
    return this.size - bytes.length;
  }

  /** Reads and decrypts `length` bytes at `position`. Returns fewer bytes only at the end of the file. */
  readonly readAt = (position: number, length: number): Uint8Array => {
    invariant(this.#descriptor !== undefined, "a scratch file is read only while it is open");
    const bytes = Buffer.allocUnsafe(Math.max(Math.min(length, this.size - position), 0));
    const bytesRead = readSync(this.#descriptor, bytes, 0, bytes.length, position);
    invariant(bytesRead === bytes.length, "a scratch file has all that was appended");
    return this.#applyCipher(bytes, position);
  };

  [Symbol.dispose](): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  /** Encrypts or decrypts, which is the same in counter mode. */
  #applyCipher(bytes: Uint8Array, position: number): Uint8Array {
    const counter = new Uint8Array(AES_BLOCK_BYTES);
    writeUint64(counter, 8, Math.floor(position / AES_BLOCK_BYTES));
    const cipher = createCipheriv("aes-256-ctr", this.#key, counter);
    cipher.update(new Uint8Array(position % AES_BLOCK_BYTES));
    return cipher.update(bytes);
  }
}
