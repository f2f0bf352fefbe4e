/**
 * An ordered map of bytes with named columns and atomic batches. It holds the applied state. All calls but
 * `load` are synchronous, so a store belongs to one thread.
 *
 * Its reads have the signatures of `ReadView` in `libs/mvcc`. So `mvcc` and `state-machine` can read a store
 * without importing this contract.
 */
export interface KeyValueStore<Column extends string = string> extends AsyncDisposable {
  get(column: Column, key: Uint8Array): Uint8Array | undefined;
  /**
   * Returns one result per key, in order.
   *
   * @throws {StorageCorruptionError} A block doesn't match its checksum.
   */
  getMany(column: Column, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[];
  /** The current rows of one column. Later writes don't show. Must be closed. */
  scan(
    column: Column,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options?: KeyValueScanOptions,
  ): KeyValueIterator;
  /**
   * Reads many rows faster than a scan, with their keys as strings ("names").
   *
   * @returns `undefined` if it can't read these rows. Then the caller must scan.
   */
  readNamed?(column: Column, scan: NamedScan): NamedRows | undefined;
  /** A new batch for this store. */
  batch(): KeyValueBatch<Column>;
  /** Deletes [from, to) of a column at once. It is not atomic with any batch, and not synced. */
  clearRange(column: Column, from: Uint8Array, to: Uint8Array): void;
  /** Approximate bytes on disk; 0 in memory. */
  sizeBytes(): number;
}

export interface KeyValueScanOptions {
  readonly reverse?: boolean;
  readonly keysOnly?: boolean;
  /**
   * Maximum number of rows that the caller expects to read: a hint for read-ahead. `Infinity`: all of a large
   * range.
   */
  readonly expect?: number;
  /** The most bytes to read ahead, for a reader that soon stops. */
  readonly aheadBytesMax?: number;
  /**
   * Whether `seek` may also go back. It suits single rows of a whole column in any order, because each seek
   * reads only the next row.
   */
  readonly seeksBack?: boolean;
  /** Whether the caller will use `load`. */
  readonly usesLoad?: boolean;
}

/** The first rows from `from` (included) to `to` (excluded; `undefined`: no upper end). */
export interface NamedScan {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /** All keys of the range begin with this many bytes of `from`. The names lack them. */
  readonly sharedBytes: number;
  readonly keysOnly: boolean;
  readonly rowsMax: number;
}

export interface NamedRows {
  /** The keys as binary strings, ascending. At least one, unless `isLast`. */
  readonly names: readonly string[];
  /** One for each name; none with `keysOnly`. They stay valid. */
  readonly values: readonly Uint8Array[];
  /** The range has no more rows. */
  readonly isLast: boolean;
}

export interface KeyValueIterator extends Disposable {
  /** `undefined` at the end. Returned rows stay valid. */
  next(): { readonly key: Uint8Array; readonly value: Uint8Array } | undefined;
  /**
   * Jumps to the first row at or after `key` (at or before it in a reverse scan). Never goes back without
   * `seeksBack`.
   */
  seek(key: Uint8Array): void;
  /**
   * Reads the next rows on another thread, if `next` would have to wait for the disk. Until `loaded` is
   * called, the iterator may only be closed, and then there is no call. `next` throws the error of a read
   * that failed. A store without a disk lacks this method.
   *
   * @returns False if `next` can be called at once.
   */
  load?(loaded: () => void): boolean;
}

/** Writes in order, all or nothing. `put` and `del` copy the bytes. */
export interface KeyValueBatch<Column extends string = string> {
  put(column: Column, key: Uint8Array, value: Uint8Array): void;
  del(column: Column, key: Uint8Array): void;
  /** The number of operations. */
  readonly size: number;
  /**
   * Writes and empties the batch. With `sync` the batch survives a power loss when this returns.
   *
   * @throws {StorageWriteError} The result is unknown. The process must stop and open the store again; never
   *   retry in place.
   */
  write(options: { readonly sync: boolean }): void;
  clear(): void;
}
