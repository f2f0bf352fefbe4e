/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import type {
  KeyValueBatch,
  KeyValueIterator,
  KeyValueScanOptions,
  KeyValueStore,
  NamedRows,
  NamedScan,
} from "@quorate/storage";
import type { ColumnOptions } from "@nxtedition/rocksdb/binding";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { DatabaseReadLock } from "./database-read-lock";
import { NativeDatabase, type NativeBatch } from "./native-database";
import { QUARANTINE_PREFIX } from "./overlaid-copy";
import { SPARE_SUFFIX } from "./wal-guard";

export interface RocksKeyValueStoreOptions<Column extends string = string> {
  readonly directory: string;
  /** All columns of the database. Missing ones are created. `default` belongs to RocksDB. */
  readonly columns: readonly Column[];
  /**
   * Columns with little data. Each gets {@link SMALL_COLUMN_BYTES} for cache and memtables. The other columns
   * share `cacheBytes` and `memtableBytes`.
   */
  readonly smallColumns?: readonly Column[];
  /**
   * Columns with frequent point lookups of missing keys. These columns get Bloom filters, in their memtables
   * too.
   */
  readonly lookupColumns?: readonly Column[];
  /**
   * The maximum key length, for each column whose keys may have several KiB. The column's block size becomes
   * twice that length.
   *
   * An SST file's index has a key for each block, and is held in memory uncompressed. If one key fills a
   * block, keys that differ only at their end are all in the index, and a compressed file of 1 MiB has an
   * index of 100 MiB. In a larger block such keys share their prefix.
   */
  readonly keyBytesMax?: Readonly<Partial<Record<Column, number>>>;
  /** Size of the block caches, divided evenly among the columns. Default 32 MiB. */
  readonly cacheBytes?: number;
  /** An upper limit, by column, on the column's share of `cacheBytes`. */
  readonly columnCacheBytesMax?: Readonly<Partial<Record<Column, number>>>;
  /**
   * Size of the memtables, divided evenly among the columns. Default 64 MiB.
   *
   * A column is flushed when it has used about half of its share. While the disk is slow, it may use one and
   * a half times its share. The write-ahead log grows to six times this size. A table file has an eighth of a
   * share. So databases of tens of GiB need a few hundred MiB here.
   */
  readonly memtableBytes?: number;
  /** Whether to create a missing database. By default, a missing database is an error. */
  readonly createIfMissing?: boolean;
  /** Lets another thread read the store while it is open. */
  readonly readLock?: DatabaseReadLock | undefined;
}

const MIB = 1024 * 1024;
export const SMALL_COLUMN_BYTES = MIB;
/** The minimum block size, which is RocksDB's default. A read that misses the cache loads a whole block. */
const BLOCK_BYTES_MIN = 4096;
/**
 * The memtable budget of a column in `smallColumns` is large enough for this many keys of maximum length. The
 * reason is that an SST file has an eighth of the budget, and each file's first and last key stay in memory.
 * Tiny files would therefore waste memory.
 */
const LONGEST_KEYS_PER_MEMTABLE_BUDGET = 512;
/** The binding reads the size of a cache as 32 bits. */
const CACHE_BYTES_MAX = 4095 * MIB;
/**
 * The number of threads for the flushes and compactions of one database. More would slow down the threads
 * that serve requests.
 */
const BACKGROUND_THREADS = 2;

/**
 * A {@link KeyValueStore} on RocksDB. It belongs to the thread that opened it and must be closed before that
 * thread ends.
 *
 * Cost on a laptop with rows of 256 bytes: about 3 to 5 µs per row in a batch of 200 without a sync (1 µs of
 * it for the native call), 4 to 9 µs per key in a `getMany` of 200, 50 to 90 µs for a scan of 10 rows. A sync
 * costs what the disk needs.
 */
export class RocksKeyValueStore<Column extends string = string> implements KeyValueStore<Column> {
  /** Values from lookups stay valid, because the binding copies each value into a buffer of its own. */
  readonly hasLastingValues = true;
  readonly #database: NativeDatabase;

  private constructor(database: NativeDatabase) {
    this.#database = database;
  }

  /**
   * @throws {StorageOpenError | StorageFormatError | StorageLockedError | StorageCorruptionError} The text
   *   says what to do.
   */
  static async open<Column extends string>(
    options: RocksKeyValueStoreOptions<Column>,
  ): Promise<RocksKeyValueStore<Column>> {
    const { directory, columns, smallColumns = [], createIfMissing = false } = options;
    const largeColumnCount = Math.max(columns.length - smallColumns.length, 1);
    const columnOptions = (name: Column): ColumnOptions => {
      const columnBudget = (totalBytes: number): number =>
        smallColumns.includes(name) ? SMALL_COLUMN_BYTES : Math.floor(totalBytes / largeColumnCount);
      const cacheBytesMax = options.columnCacheBytesMax?.[name] ?? Infinity;
      const keyBytesMax = options.keyBytesMax?.[name] ?? 0;
      return {
        cacheSize: Math.min(CACHE_BYTES_MAX, cacheBytesMax, columnBudget(options.cacheBytes ?? 32 * MIB)),
        // Index and filter blocks go into the bounded cache. Otherwise their memory would grow with the
        // store.
        cacheIndexAndFilterBlocks: true,
        memtableMemoryBudget: Math.max(
          columnBudget(options.memtableBytes ?? 64 * MIB),
          smallColumns.includes(name) ? LONGEST_KEYS_PER_MEMTABLE_BUDGET * keyBytesMax : 0,
        ),
        blockSize: Math.max(BLOCK_BYTES_MIN, 2 * keyBytesMax),
        compaction: "level",
        // L2 and deeper levels are compressed anyway. `true` would only add a compression dictionary to each
        // table, and training the dictionary takes more CPU time than everything else in a put.
        compression: false,
        // The default filter of the "point-lookup" option is smaller than this Bloom filter, but takes
        // several times as long to build.
        ...(options.lookupColumns?.includes(name) && {
          optimize: "point-lookup",
          filterPolicy: "bloomfilter:10",
        }),
      };
    };
    const database = await NativeDatabase.open({
      directory,
      createIfMissing,
      readLock: options.readLock,
      parallelism: BACKGROUND_THREADS,
      columns: Object.fromEntries(columns.map((name) => [name, columnOptions(name)])),
    });
    return new RocksKeyValueStore<Column>(database);
  }

  get(column: Column, key: Uint8Array): Uint8Array | undefined {
    return this.#database.getMany(column, [key])[0];
  }

  getMany(column: Column, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.#database.getMany(column, keys);
  }

  scan(
    column: Column,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: KeyValueScanOptions = {},
  ): KeyValueIterator {
    return this.#database.scan(column, from, to, options);
  }

  readNamed(column: Column, scan: NamedScan): NamedRows | undefined {
    return this.#database.readNamed(column, scan);
  }

  batch(): KeyValueBatch<Column> {
    return new RocksBatch<Column>(this.#database);
  }

  clearRange(column: Column, from: Uint8Array, to: Uint8Array): void {
    this.#database.clearRange(column, from, to);
  }

  /**
   * Size of all files, including the write-ahead log. Lists the directory, which takes fractions of a
   * millisecond.
   */
  sizeBytes(): number {
    let bytes = 0;
    for (const name of readdirSync(this.#database.directory)) {
      if (name.endsWith(SPARE_SUFFIX)) continue; // a hard link to a write-ahead log takes no space
      if (name.startsWith(QUARANTINE_PREFIX)) continue; // no longer part of the database
      // A compaction may delete a file after the directory was listed.
      bytes += statSync(join(this.#database.directory, name), { throwIfNoEntry: false })?.size ?? 0;
    }
    return bytes;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#database.close();
  }
}

/**
 * A write batch that passes each operation to native code at once. Buffering the operations in JavaScript
 * would create thousands of objects for the garbage collector.
 */
class RocksBatch<Column extends string> implements KeyValueBatch<Column> {
  readonly #database: NativeDatabase;
  /** `undefined` while the batch is empty. */
  #batch: NativeBatch | undefined;
  #size = 0;

  constructor(database: NativeDatabase) {
    this.#database = database;
  }

  get size(): number {
    return this.#size;
  }

  put(column: Column, key: Uint8Array, value: Uint8Array): void {
    this.#database.put((this.#batch ??= this.#database.batch()), column, key, value);
    this.#size += 1;
  }

  del(column: Column, key: Uint8Array): void {
    this.#database.del((this.#batch ??= this.#database.batch()), column, key);
    this.#size += 1;
  }

  write(options: { readonly sync: boolean }): void {
    const batch = this.#batch ?? this.#database.batch();
    this.#batch = undefined;
    this.#size = 0;
    this.#database.write(batch, options.sync);
  }

  clear(): void {
    if (this.#batch !== undefined) this.#database.drop(this.#batch);
    this.#batch = undefined;
    this.#size = 0;
  }
}
