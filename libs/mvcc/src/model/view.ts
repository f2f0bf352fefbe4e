import type { KeyValue, Revision, StoredVersion } from "./types";
import type { UnreadValue } from "./unread-value";

/**
 * The columns of MVCC: `latest` has the current version of each key, `history` the superseded versions, and
 * `event` all changes by revision.
 */
export type MvccColumn = "latest" | "history" | "event";

/**
 * The read interface to the store. Each column is an ordered map from bytes to bytes. A view may be a
 * snapshot or the live store.
 *
 * Returned bytes may point into the engine's memory, and are then valid only until the next call. Some
 * methods promise that their bytes stay valid. That promise doesn't hold within `CachedView.readZeroCopy`.
 */
export interface ReadView<Column extends string = MvccColumn> {
  /**
   * True if the bytes that `getMany` returns for the `event` and `history` columns stay valid after later
   * calls, so that large values need not be copied.
   */
  readonly hasLastingValues?: boolean | undefined;
  get(column: Column, key: Uint8Array): Uint8Array | undefined;
  /** One result per key, in order; `undefined` for missing keys. */
  getMany(column: Column, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[];
  /**
   * Rows from `from` (included) to `to` (excluded; `undefined`: no upper end), ascending, or descending with
   * `reverse`.
   */
  scan(column: Column, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator;
  /**
   * Reads many rows, with their keys as binary strings, faster than a scan.
   *
   * @returns `undefined` if the view can't read these rows. The caller must then scan.
   */
  readNamed?(column: Column, scan: NamedScan): NamedRows | undefined;
  /**
   * Counts the keys of a range faster than a scan.
   *
   * @returns `undefined` if the view can't; then the caller must scan.
   */
  countKeys?(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined;
  /**
   * Is called after each page of a paginated list, so that the next page needn't count the remaining keys
   * again.
   */
  recordPage?(page: ListPage): void;
  /** The view's cache of large values, if it has one. */
  readonly values?: CachedValues | undefined;
}

/** A version that has only a reference to its large value. */
export type ReferringVersion = StoredVersion & { readonly value: UnreadValue };

/** A cache of large values, which saves their lookups in `event`. */
export interface CachedValues {
  /** Returns the cached value, whose bytes stay valid, or `undefined` on a cache miss. */
  find(version: ReferringVersion): Uint8Array | undefined;
  /**
   * Offers the cache values that were read from the engine, one for each version. The cache may keep them.
   */
  admit(versions: readonly ReferringVersion[], values: readonly Uint8Array[]): void;
}

/** The keys that one page of a paginated list has covered. */
export interface ListPage {
  readonly revision: Revision;
  /** True if the page was read at the newest revision of the view. */
  readonly isCurrent: boolean;
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /** The number of keys from `from` (included) to `next` (excluded). */
  readonly count: number;
  readonly next: Uint8Array;
}

/**
 * A request for the first rows from `from` (included) to `to` (excluded; `undefined` means no upper end). The
 * keys are returned as binary strings, with one character per byte.
 */
export interface NamedScan {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /**
   * The length of the prefix that all keys of the range share with `from`. The returned keys omit this
   * prefix.
   */
  readonly sharedBytes: number;
  readonly keysOnly: boolean;
  readonly rowsMax: number;
}

export interface NamedRows {
  /** The keys as binary strings, ascending. At least one, unless `isLast`. */
  readonly names: readonly string[];
  /** The value of each key, or no values with `keysOnly`. Their bytes stay valid. */
  readonly values: readonly Uint8Array[];
  /** True if the range has no more rows after these. */
  readonly isLast: boolean;
}

export interface CountOptions {
  /** The past revision at which to count. `undefined` means the current keys, in `latest`. */
  readonly revision?: Revision | undefined;
  /** The count stops after it has read about this many keys. */
  readonly readMax: number;
  /**
   * If set, the count also locates the end of the range that has this many keys, and returns it as `tail`.
   */
  readonly lastKeys?: number;
}

export interface ScanOptions {
  readonly reverse?: boolean;
  /** Values are not needed and come back empty. */
  readonly keysOnly?: boolean;
  /**
   * Maximum number of rows that the caller expects to read: a hint for read-ahead. `Infinity`: all of a large
   * range.
   */
  readonly expect?: number;
  /** The maximum number of bytes to read ahead. Set it if the scan will stop after a few rows. */
  readonly aheadBytesMax?: number;
  /**
   * If true, `seek` may also move backwards. Use it to read single rows of a whole column in any order: each
   * seek then reads only one row.
   */
  readonly seeksBack?: boolean;
}

/** Rows in order. Must be closed; closing twice does no harm. */
export interface RowIterator extends Disposable {
  /** `undefined` at the end. Returned rows stay valid. */
  next(): Row | undefined;
  /**
   * Jumps to the first row at or after `key` (at or before it in a reverse scan). Never goes back without
   * `seeksBack`.
   */
  seek(key: Uint8Array): void;
}

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The decoded key-value of a row of `latest`, if the view has it cached. */
  readonly keyValue?: KeyValue | undefined;
}

/** The changes that MVCC makes. The caller writes them as one atomic batch. Bytes are copied at once. */
export interface WriteBatch<Column extends string = MvccColumn> {
  put(column: Column, key: Uint8Array, value: Uint8Array): void;
  del(column: Column, key: Uint8Array): void;
}

/** The number of keys in a range, or in its first part. */
export interface KeyCount {
  readonly count: number;
  /** How many keys had to be read. */
  readonly read: number;
  /**
   * The key at which the uncounted rest of the range begins; `undefined` if all keys were counted. The key
   * may equal the start of the range, if the count has so far only read keys that precede the range.
   */
  readonly next: Uint8Array | undefined;
  /**
   * The sub-range that contains the range's last keys. Set if the option `lastKeys` requested it and the
   * cached counts can locate it.
   */
  readonly tail?: RangeTail | undefined;
}

/** A sub-range at the end of a key range, with the number of keys in it. */
export interface RangeTail {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly count: number;
}
