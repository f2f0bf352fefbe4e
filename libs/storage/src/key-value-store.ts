/**
 * An ordered map of bytes with named columns and atomic batches, which holds the applied state. All calls
 * except an iterator's `load` are synchronous, so a store belongs to one thread.
 *
 * The read methods have the signatures of `ReadView` in `libs/mvcc`. So `mvcc` and `state-machine` can read a
 * store without importing this interface.
 */
export interface KeyValueStore<Column extends string = string> extends AsyncDisposable {
  get(column: Column, key: Uint8Array): Uint8Array | undefined;
  /**
   * Returns one result per key, in order.
   *
   * @throws {StorageCorruptionError} A block doesn't match its checksum.
   */
  getMany(column: Column, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[];
  /**
   * Returns an iterator over a snapshot of one column's rows, so later writes aren't visible. The iterator
   * must be closed.
   */
  scan(
    column: Column,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options?: KeyValueScanOptions,
  ): KeyValueIterator;
  /**
   * Reads many rows faster than a scan, with their keys as strings ("names").
   *
   * @returns `undefined` if the store can't read these rows this way. The caller must then use `scan`.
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
   * A hint for read-ahead: the maximum number of rows that the caller expects to read. `Infinity` means that
   * the caller reads a large range completely.
   */
  readonly expect?: number;
  /** The maximum number of bytes to read ahead, for a caller that will stop soon. */
  readonly aheadBytesMax?: number;
  /**
   * Whether `seek` may also move backwards. This mode suits lookups of single rows in any order across a
   * whole column, because each seek then reads only one row.
   */
  readonly seeksBack?: boolean;
  /** Whether the caller will read asynchronously, with the iterator's `load`. */
  readonly usesLoad?: boolean;
}

/**
 * A request for the first rows from `from` (included) to `to` (excluded; `undefined`: no upper end), with
 * their keys as strings ("names").
 */
export interface NamedScan {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /**
   * The length of the prefix of `from` that all keys in the range share. The returned keys omit this prefix.
   */
  readonly sharedBytes: number;
  readonly keysOnly: boolean;
  readonly rowsMax: number;
}

export interface NamedRows {
  /** The keys as binary strings, in ascending order. The list is empty only if `isLast` is true. */
  readonly names: readonly string[];
  /**
   * The value of each key in `names`, or an empty list with `keysOnly`. The buffers stay valid after later
   * reads.
   */
  readonly values: readonly Uint8Array[];
  /** The range has no more rows. */
  readonly isLast: boolean;
}

export interface KeyValueIterator extends Disposable {
  /** Returns the next row, or `undefined` at the end. A returned row stays valid after later calls. */
  next(): { readonly key: Uint8Array; readonly value: Uint8Array } | undefined;
  /**
   * Jumps to the first row at or after `key` (at or before it in a reverse scan). Never goes back without
   * `seeksBack`.
   */
  seek(key: Uint8Array): void;
  /**
   * Prefetches the next rows on another thread, if `next` would have to wait for the disk. Until `loaded` is
   * called, the caller may only close the iterator, and closing cancels the callback. If the read fails,
   * `next` throws the error. An in-memory store lacks this method.
   *
   * @returns False if `next` can be called at once.
   */
  load?(loaded: () => void): boolean;
}

/** A batch of writes that are applied atomically and in order. `put` and `del` copy the bytes. */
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
