/**
 * The part of the native binding that is used here. Its public class is avoided on purpose: the class adds
 * two to four microseconds per row (encodings, copied options, promises) and keeps a list of all iterators.
 *
 * These calls check nothing: a closed database or a column of another one ends the process. Only
 * `NativeDatabase` may use them. The version is pinned in package.json; read `binding.cc` before you change
 * it.
 */
declare module "@nxtedition/rocksdb/binding" {
  const handleBrand: unique symbol;
  type Handle<Name extends string> = { readonly [handleBrand]: Name };

  export type DatabaseHandle = Handle<"database">;
  export type ColumnHandle = Handle<"column">;
  export type IteratorHandle = Handle<"iterator">;
  export type BatchHandle = Handle<"batch">;

  /**
   * The options of a column family. Always set the required ones, because the binding's defaults take
   * hundreds of megabytes.
   */
  export interface ColumnOptions {
    /** Size of the column's own block cache. */
    readonly cacheSize: number;
    /** False: every table keeps its index and its filter in memory, outside the cache. */
    readonly cacheIndexAndFilterBlocks: boolean;
    /**
     * The memtable budget in bytes. Each memtable takes a quarter of the budget, and up to six memtables may
     * exist. Ignored unless `compaction` is set.
     */
    readonly memtableMemoryBudget: number;
    readonly compaction: "level" | "universal";
    /**
     * With level compaction, RocksDB never compresses the levels L0 and L1, and always compresses the other
     * levels. So `true` only adds a compression dictionary to each table.
     */
    readonly compression: boolean;
    /** Bytes of rows in a block of a new table, before compression. Tables with other sizes stay readable. */
    readonly blockSize?: number;
    /** Adds a filter to the memtables, and a hash index to each block. */
    readonly optimize?: "point-lookup";
    /** The filter policy of the SST files, such as "bloomfilter:10". */
    readonly filterPolicy?: string;
  }

  export interface OpenOptions extends ColumnOptions {
    readonly createIfMissing: boolean;
    readonly walCompression: boolean;
    /** Background threads for flushes and compactions. */
    readonly parallelism: number;
    /** Must list `default` and every column that exists. */
    readonly columns: Readonly<Record<string, ColumnOptions>>;
  }

  export interface IteratorOptions {
    readonly column: ColumnHandle;
    readonly keyEncoding: "buffer" | "utf8";
    readonly valueEncoding: "buffer";
    readonly reverse: boolean;
    readonly values: boolean;
    readonly gte?: Uint8Array | undefined;
    readonly lt?: Uint8Array | undefined;
    /** If true, the blocks that were read stay in the cache. */
    readonly fillCache: boolean;
    /** A chunk ends with the row that exceeds this many bytes. */
    readonly highWaterMarkBytes: number;
    /** Reads ahead by io_uring. Each thread has its own ring, so only one thread may use such an iterator. */
    readonly asyncIO: boolean;
    /**
     * The size of each read from an SST file. By default, RocksDB first reads one block of each file, and
     * then increases the size.
     */
    readonly readaheadSize?: number;
  }

  export interface IteratorChunk<Part = Uint8Array> {
    /** Keys and values alternate. */
    readonly rows: readonly (Part | undefined)[];
    readonly finished: boolean;
  }

  /**
   * Creates a database object.
   *
   * @param location A directory, or the handle of a database that another thread has open.
   */
  export function db_init(location: string | bigint): DatabaseHandle;
  export function db_get_handle(database: DatabaseHandle): bigint;
  export function db_open(
    database: DatabaseHandle,
    options: OpenOptions,
    done: (error: Error | null, columns: Readonly<Record<string, ColumnHandle>>) => void,
  ): void;
  /** Attaches to a database that another thread has opened, and returns its column handles synchronously. */
  export function db_open(
    database: DatabaseHandle,
    options: Readonly<Record<string, never>>,
    done: () => void,
  ): Readonly<Record<string, ColumnHandle>>;
  export function db_get_property(database: DatabaseHandle, name: "rocksdb.min-log-number-to-keep"): string;
  export function db_close(database: DatabaseHandle, done: (error: Error | null) => void): void;
  /**
   * Looks up many keys. A result is `undefined` for a missing key, and `null` for a key that wasn't read
   * because a limit was reached.
   */
  export function db_get_many_sync(
    database: DatabaseHandle,
    keys: readonly Uint8Array[],
    options: { readonly column: ColumnHandle; readonly valueEncoding: "buffer" },
  ): (Uint8Array | undefined | null)[];
  export function db_clear(
    database: DatabaseHandle,
    options: { readonly column: ColumnHandle; readonly gte: Uint8Array; readonly lt: Uint8Array },
  ): void;

  export function iterator_init(database: DatabaseHandle, options: IteratorOptions): IteratorHandle;
  export function iterator_seek(iterator: IteratorHandle, key: Uint8Array): void;
  export function iterator_nextv_sync<Part = Uint8Array>(
    iterator: IteratorHandle,
    rowsMax: number,
  ): IteratorChunk<Part>;
  /**
   * Reads the next chunk of rows on Node's thread pool. Until `done` is called, any other use of the iterator
   * crashes the process, and so does closing the database.
   */
  export function iterator_nextv(
    iterator: IteratorHandle,
    rowsMax: number,
    done: (error: Error | null, chunk: IteratorChunk) => void,
  ): void;
  export function iterator_close(iterator: IteratorHandle): void;

  export function batch_init(): BatchHandle;
  export function batch_put(
    batch: BatchHandle,
    key: Uint8Array,
    value: Uint8Array,
    options: { readonly column: ColumnHandle },
  ): void;
  export function batch_del(
    batch: BatchHandle,
    key: Uint8Array,
    options: { readonly column: ColumnHandle },
  ): void;
  export function batch_write(
    database: DatabaseHandle,
    batch: BatchHandle,
    options: { readonly sync: boolean },
  ): void;
  export function batch_clear(batch: BatchHandle): void;
}
