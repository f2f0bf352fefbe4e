/**
 * Keeps the values that an undelete will write, without holding them in memory.
 *
 * An undelete checks and orders all its keys before the first write. Reading the values a second time for the writes would need no file.
 * But a compaction could then remove them halfway, and a backup would have to be restored twice.
 *
 * The values may be secrets, and a disk keeps the blocks of a freed file. So they are encrypted with a key that only this process has.
 */
import { createCipheriv, generateKeySync, randomUUID, type KeyObject } from "node:crypto";
import { closeSync, openSync, readSync, unlinkSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { invariant, textOf, writeUint64 } from "@quorate/base";
import { KeyValue } from "@quorate/client";

export interface ValueSpoolOptions {
  /** So many bytes of values stay in memory. Default: 16 MiB, so that a usual undelete needs no file. */
  readonly memoryBytes?: number;
  /** Default: `TMPDIR`. */
  readonly directory?: string;
}

export class ValueSpool implements Disposable {
  readonly #directory: string;
  readonly #key: KeyObject = generateKeySync("aes", { length: 256 });
  #memoryLeft: number;
  #file: number | undefined;
  #fileBytes = 0;

  constructor({ memoryBytes = 16 * 1024 * 1024, directory = tmpdir() }: ValueSpoolOptions = {}) {
    this.#memoryLeft = memoryBytes;
    this.#directory = directory;
  }

  /** Returns an equal key-value. Each use of its `value` may read the file, which works until the spool is disposed. */
  keep(keyValue: KeyValue): KeyValue {
    const { value } = keyValue;
    this.#memoryLeft -= value.length;
    if (this.#memoryLeft >= 0) return keyValue;
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- a subclass could not replace the field `value` by a getter
    if (this.#append(value)) return new SpooledKeyValue(keyValue, this, this.#fileBytes - value.length);
    // A directory that is read-only or full must not stop an undelete.
    this.#memoryLeft = Infinity;
    return keyValue;
  }

  /** Reads a value that {@link keep} has written. */
  read(position: number, length: number): Uint8Array {
    invariant(this.#file !== undefined, "values are read only while their spool is open");
    const value = Buffer.allocUnsafe(length);
    invariant(readSync(this.#file, value, 0, length, position) === length, "a spooled value is whole");
    return this.#crypt(value, position);
  }

  [Symbol.dispose](): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #append(value: Uint8Array): boolean {
    try {
      this.#file ??= namelessFile(this.#directory);
      const encrypted = this.#crypt(value, this.#fileBytes);
      if (writeSync(this.#file, encrypted, 0, value.length, this.#fileBytes) < value.length) return false;
    } catch {
      return false;
    }
    this.#fileBytes += value.length;
    return true;
  }

  /** Encrypts or decrypts, which is the same in counter mode. The position makes the counters of each value unique. */
  #crypt(bytes: Uint8Array, position: number): Uint8Array {
    const counter = new Uint8Array(16);
    writeUint64(counter, 0, position);
    return createCipheriv("aes-256-ctr", this.#key, counter).update(bytes);
  }
}

/** The system frees such a file when the process ends, also if it is killed. */
function namelessFile(directory: string): number {
  const path = join(directory, `quorate-undelete-${randomUUID()}`);
  const file = openSync(path, "wx+", 0o600);
  unlinkSync(path);
  return file;
}

class SpooledKeyValue implements KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly #length: number;

  constructor(
    keyValue: KeyValue,
    private readonly spool: ValueSpool,
    private readonly position: number,
  ) {
    // The given key shares its memory with the values that were read with it.
    this.key = new Uint8Array(keyValue.key);
    this.createRevision = keyValue.createRevision;
    this.modRevision = keyValue.modRevision;
    this.version = keyValue.version;
    this.lease = keyValue.lease;
    this.#length = keyValue.value.length;
  }

  get value(): Uint8Array {
    return this.spool.read(this.position, this.#length);
  }

  get keyText(): string {
    return textOf(this.key);
  }

  get text(): string {
    return textOf(this.value);
  }

  json(): unknown {
    return new KeyValue(this).json();
  }

  toJSON(): unknown {
    return new KeyValue(this).toJSON();
  }
}
