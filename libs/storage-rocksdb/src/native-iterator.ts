import { compareBytes, EMPTY_BYTES, invariant } from "@quorate/base";
import { type KeyValueIterator, StorageClosedError, type StorageError } from "@quorate/storage";
import type * as binding from "@nxtedition/rocksdb/binding";
import { toReadError } from "./native-errors";
import { engine } from "./engine";

export interface NativeIteratorOptions {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse: boolean;
  /** Maximum number of rows that the caller expects to read; `undefined`: unknown. */
  readonly expect: number | undefined;
  /** Whether the caller may seek backwards. See `KeyValueScanOptions`. */
  readonly seeksBack: boolean;
  /** Whether the caller will read asynchronously, with the iterator's `load`. */
  readonly usesLoad: boolean;
}

/** The functions of the database that an iterator needs. */
export interface NativeIteratorOwner {
  readonly directory: string;
  readonly assertOpen: () => void;
  /** Called once, after the iterator was closed. */
  readonly onClosed: (iterator: NativeIterator) => void;
}

const FIRST_CHUNK_ROWS = 16;
const CHUNK_ROWS_MAX = 512;

/**
 * Reads rows in chunks, because one native call per row would cost more than the row itself. The first chunk
 * has the expected size, or is small. Each later chunk is twice as large as the one before.
 */
export class NativeIterator implements KeyValueIterator {
  readonly #options: NativeIteratorOptions;
  readonly #owner: NativeIteratorOwner;
  readonly #iterator: binding.IteratorHandle;
  #nextChunkRowCount: number;
  /** The current chunk of rows, as alternating keys and values. */
  #chunk: readonly (Uint8Array | undefined)[] = [];
  #nextKeyIndex = 0;
  /** There are no rows after this chunk. */
  #isLastChunk = false;
  #lastReturnedKey: Uint8Array | undefined;
  #closed = false;
  #pendingLoad: Promise<void> | undefined;
  /** The error of a failed asynchronous `load`. The next use of the iterator throws it. */
  #loadError: StorageError | undefined;

  constructor(options: NativeIteratorOptions, iterator: binding.IteratorHandle, owner: NativeIteratorOwner) {
    this.#options = options;
    this.#iterator = iterator;
    this.#owner = owner;
    const expectedRows = options.seeksBack ? 1 : (options.expect ?? FIRST_CHUNK_ROWS);
    this.#nextChunkRowCount = Math.min(Math.max(expectedRows, 1), CHUNK_ROWS_MAX);
  }

  /** The asynchronous `load` that is in progress on a background thread, if any. */
  get loading(): Promise<void> | undefined {
    return this.#pendingLoad;
  }

  load(onLoaded: () => void): boolean {
    invariant(this.#options.usesLoad, "a scan says at its start that it loads");
    if (this.#loadError !== undefined) return false;
    this.#assertUsable();
    if (this.#nextKeyIndex < this.#chunk.length || this.#isLastChunk) return false;
    this.#pendingLoad = this.#loadChunk().then(() => {
      this.#pendingLoad = undefined;
      if (this.#closed) this.#release();
      else onLoaded();
    });
    return true;
  }

  next(): { readonly key: Uint8Array; readonly value: Uint8Array } | undefined {
    this.#assertUsable();
    if (this.#nextKeyIndex >= this.#chunk.length && !this.#readChunk()) return undefined;
    const key = this.#chunk[this.#nextKeyIndex]!;
    const value = this.#chunk[this.#nextKeyIndex + 1] ?? EMPTY_BYTES;
    this.#nextKeyIndex += 2;
    this.#lastReturnedKey = key;
    return { key, value };
  }

  seek(target: Uint8Array): void {
    this.#assertUsable();
    if (this.#options.seeksBack) this.#forgetPosition();
    if (this.#hasPassed(target)) return;
    // Looks in the chunk first: most seeks are short, and a native seek drops the chunk.
    while (this.#nextKeyIndex < this.#chunk.length) {
      if (!this.#isBefore(this.#chunk[this.#nextKeyIndex]!, target)) return;
      this.#nextKeyIndex += 2;
    }
    if (this.#isLastChunk) return;
    if (this.#isBeyondRange(target)) {
      this.#isLastChunk = true;
      return;
    }
    try {
      engine().iterator_seek(this.#iterator, target);
    } catch (error) {
      this.#isLastChunk = true;
      throw toReadError(this.#owner.directory, error);
    }
  }

  [Symbol.dispose](): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#pendingLoad === undefined) this.#release();
  }

  #release(): void {
    this.#chunk = [];
    engine().iterator_close(this.#iterator);
    this.#owner.onClosed(this);
  }

  #loadChunk(): Promise<void> {
    return new Promise((resolve) =>
      engine().iterator_nextv(this.#iterator, CHUNK_ROWS_MAX, (error, chunk) => {
        if (error) this.#loadError = toReadError(this.#owner.directory, error);
        else this.#setChunk(chunk);
        resolve();
      }),
    );
  }

  #setChunk({ rows, finished }: binding.IteratorChunk): void {
    this.#chunk = rows;
    this.#nextKeyIndex = 0;
    this.#isLastChunk = finished;
  }

  #forgetPosition(): void {
    this.#chunk = [];
    this.#nextKeyIndex = 0;
    this.#isLastChunk = false;
    this.#lastReturnedKey = undefined;
  }

  #readChunk(): boolean {
    if (this.#isLastChunk) return false;
    try {
      this.#setChunk(engine().iterator_nextv_sync(this.#iterator, this.#nextChunkRowCount));
    } catch (error) {
      this.#chunk = [];
      this.#isLastChunk = true;
      throw toReadError(this.#owner.directory, error);
    }
    if (!this.#options.seeksBack)
      this.#nextChunkRowCount = Math.min(this.#nextChunkRowCount * 2, CHUNK_ROWS_MAX);
    return this.#chunk.length > 0;
  }

  /**
   * True if the iterator has already passed `target`, or if `target` lies before the start of the range. In
   * the latter case a native seek would jump to the end.
   */
  #hasPassed(target: Uint8Array): boolean {
    const { from, to, reverse } = this.#options;
    if (this.#lastReturnedKey !== undefined) return !this.#isBefore(this.#lastReturnedKey, target);
    if (reverse) return to !== undefined && compareBytes(target, to) >= 0;
    return compareBytes(target, from) <= 0;
  }

  #isBeyondRange(target: Uint8Array): boolean {
    const { from, to, reverse } = this.#options;
    return reverse ? compareBytes(target, from) < 0 : to !== undefined && compareBytes(target, to) >= 0;
  }

  /** Whether key `a` comes before key `b` in the direction of the scan. */
  #isBefore(a: Uint8Array, b: Uint8Array): boolean {
    const order = compareBytes(a, b);
    return this.#options.reverse ? order > 0 : order < 0;
  }

  #assertUsable(): void {
    this.#owner.assertOpen();
    if (this.#closed) throw new StorageClosedError("Cannot read on: the iterator is closed");
    invariant(this.#pendingLoad === undefined, "an iterator isn't used while it loads");
    if (this.#loadError !== undefined) throw this.#loadError;
  }
}
