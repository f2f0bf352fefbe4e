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
  /** The number of bytes that have been appended. */
  size = 0;
  readonly #encryptionKey: KeyObject = generateKeySync("aes", { length: 256 });
  #fileDescriptor: number | undefined;

  constructor(private readonly directory = tmpdir()) {}

  /**
   * Appends bytes, and returns their position in the file.
   *
   * @throws The directory is read-only or full. Nothing more may be appended then.
   */
  append(bytes: Uint8Array): number {
    if (this.#fileDescriptor === undefined) {
      const path = join(this.directory, `quorate-scratch-${randomUUID()}`);
      this.#fileDescriptor = openSync(path, "wx+", 0o600);
      unlinkSync(path);
    }
    writeFileSync(this.#fileDescriptor, this.#applyCipher(bytes, this.size));
    this.size += bytes.length;
    return this.size - bytes.length;
  }

  /** Reads and decrypts `length` bytes at `position`. Returns fewer bytes only at the end of the file. */
  readonly readAt = (position: number, length: number): Uint8Array => {
    invariant(this.#fileDescriptor !== undefined, "a scratch file is read only while it is open");
    const bytes = Buffer.allocUnsafe(Math.max(Math.min(length, this.size - position), 0));
    const bytesRead = readSync(this.#fileDescriptor, bytes, 0, bytes.length, position);
    invariant(bytesRead === bytes.length, "a scratch file has all that was appended");
    return this.#applyCipher(bytes, position);
  };

  [Symbol.dispose](): void {
    if (this.#fileDescriptor !== undefined) closeSync(this.#fileDescriptor);
    this.#fileDescriptor = undefined;
  }

  /**
   * Encrypts or decrypts the bytes at `position` of the file. In AES counter mode, both are the same
   * operation.
   */
  #applyCipher(bytes: Uint8Array, position: number): Uint8Array {
    const counterBlock = new Uint8Array(AES_BLOCK_BYTES);
    writeUint64(counterBlock, 8, Math.floor(position / AES_BLOCK_BYTES));
    const cipher = createCipheriv("aes-256-ctr", this.#encryptionKey, counterBlock);
    cipher.update(new Uint8Array(position % AES_BLOCK_BYTES));
    return cipher.update(bytes);
  }
}
