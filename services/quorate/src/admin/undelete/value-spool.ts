/**
 * Keeps the values that an undo will write, and spills them to a temporary file when they take too much
 * memory.
 *
 * An undo checks and orders all its keys before the first write. The alternative to a file would be to read
 * the values a second time for the writes. But a compaction could then remove the values halfway, and a
 * backup would have to be restored twice.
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
  #memoryBytesLeft: number;

  constructor({ memoryBytes = 16 * 1024 * 1024, directory }: ValueSpoolOptions = {}) {
    this.#memoryBytesLeft = memoryBytes;
    this.#file = new ScratchFile(directory);
  }

  /**
   * Stores a key-value, and returns an equal key-value. If the value was spilled, each access to the `value`
   * of the result reads the temporary file, which works until the spool is disposed.
   */
  store(keyValue: KeyValue): KeyValue {
    const { value } = keyValue;
    this.#memoryBytesLeft -= value.length;
    if (this.#memoryBytesLeft >= 0) return keyValue;
    try {
      // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- a subclass could not replace the field `value` by a getter
      return new SpooledKeyValue(keyValue, this.#file, this.#file.append(value));
    } catch {
      // The temporary directory is read-only or full. That must not stop the undo, so keep all further values
      // in memory.
      this.#memoryBytesLeft = Infinity;
      return keyValue;
    }
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }
}

/** A key-value whose value is in the temporary file. The value is read from the file on each access. */
class SpooledKeyValue implements KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly #valueLength: number;

  constructor(
    keyValue: KeyValue,
    private readonly file: ScratchFile,
    /** The byte offset of the value in the file. */
    private readonly position: number,
  ) {
    // Copy the key. It is a view of a buffer that also holds values, and would keep that buffer in memory.
    this.key = new Uint8Array(keyValue.key);
    this.createRevision = keyValue.createRevision;
    this.modRevision = keyValue.modRevision;
    this.version = keyValue.version;
    this.lease = keyValue.lease;
    this.#valueLength = keyValue.value.length;
  }

  get value(): Uint8Array {
    return this.file.readAt(this.position, this.#valueLength);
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
