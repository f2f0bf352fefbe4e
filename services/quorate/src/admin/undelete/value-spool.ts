/**
 * Keeps the values that an undo will write, without holding them in memory.
 *
 * An undo checks and orders all its keys before the first write. Reading the values a second time for the
 * writes would need no file. But a compaction could then remove them halfway, and a backup would have to be
 * restored twice.
 */
import { decodeUtf8 } from "@quorate/base";
import { KeyValue } from "@quorate/client";
import { ScratchFile } from "../past/scratch-file";

export interface ValueSpoolOptions {
  /** How many bytes of values stay in memory. Default: 16 MiB, so that a typical undo needs no file. */
  readonly memoryBytes?: number;
  /** The directory of the temporary file. Default: `TMPDIR`. */
  readonly directory?: string;
}

export class ValueSpool implements Disposable {
  readonly #file: ScratchFile;
  #memoryLeft: number;

  constructor({ memoryBytes = 16 * 1024 * 1024, directory }: ValueSpoolOptions = {}) {
    this.#memoryLeft = memoryBytes;
    this.#file = new ScratchFile(directory);
  }

  /**
   * Stores a key-value, and returns an equal one. Each access to its `value` may read the file, which works
   * until the spool is disposed.
   */
  store(keyValue: KeyValue): KeyValue {
    const { value } = keyValue;
    this.#memoryLeft -= value.length;
    if (this.#memoryLeft >= 0) return keyValue;
    try {
      // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- a subclass could not replace the field `value` by a getter
      return new SpooledKeyValue(keyValue, this.#file, this.#file.append(value));
    } catch {
      // A directory that is read-only or full must not stop an undo.
      this.#memoryLeft = Infinity;
      return keyValue;
    }
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }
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
    private readonly file: ScratchFile,
    private readonly position: number,
  ) {
    // Copy the key, because it shares its memory with the values that were read with it.
    this.key = new Uint8Array(keyValue.key);
    this.createRevision = keyValue.createRevision;
    this.modRevision = keyValue.modRevision;
    this.version = keyValue.version;
    this.lease = keyValue.lease;
    this.#length = keyValue.value.length;
  }

  get value(): Uint8Array {
    return this.file.readAt(this.position, this.#length);
  }

  get keyText(): string {
    return decodeUtf8(this.key);
  }

  get text(): string {
    return decodeUtf8(this.value);
  }

  json(): unknown {
    return new KeyValue(this).json();
  }

  toJSON(): unknown {
    return new KeyValue(this).toJSON();
  }
}
