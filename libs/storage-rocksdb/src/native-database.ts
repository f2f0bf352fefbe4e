import { chmod, stat } from "node:fs/promises";
import { compareBytes, hasErrorCode, invariant, messageOf } from "@quorate/base";
import {
  type KeyValueIterator,
  type KeyValueScanOptions,
  type NamedRows,
  type NamedScan,
  StorageClosedError,
} from "@quorate/storage";
import type * as binding from "@nxtedition/rocksdb/binding";
import { makeDirectory } from "@quorate/files";
import type { DatabaseReadLock } from "./database-read-lock";
import { engine } from "./engine";
import { FileGuard } from "./file-guard";
import { toOpenError, toReadError, toWriteError } from "./native-errors";
import { NativeIterator } from "./native-iterator";
import { repairOverlaidCopy } from "./overlaid-copy";
import { countLookupBytes } from "./read-bytes";
import { toNamedRows, textRangeEnd } from "./text-keys";

export interface NativeDatabaseOptions {
  readonly directory: string;
  readonly columns: Readonly<Record<string, binding.ColumnOptions>>;
  readonly createIfMissing: boolean;
  /** Background threads for flushes and compactions. */
  readonly parallelism: number;
  /** Lets another thread read the database while it is open. */
  readonly readLock?: DatabaseReadLock | undefined;
}

/**
 * Open databases. The binding closes a database when its object is garbage collected, even if it is still in
 * use. This set keeps each object until it is closed.
 */
const openDatabases = new Set<NativeDatabase>();

const FILE_CHECK_INTERVAL_MS = 1000;
let warn: (text: string) => void = () => undefined;

/**
 * Starts a regular check of the files of this thread's databases. Otherwise the files are checked only on a
 * write, on opening and on closing. A loss that can't be repaired throws an uncaught `StorageWriteError`,
 * which ends the thread.
 *
 * @param listener Is called when another program has changed a file.
 */
export function watchDatabaseFiles(listener: (text: string) => void): void {
  warn = listener;
  setInterval(
    () => openDatabases.forEach((database) => database.checkFiles()),
    FILE_CHECK_INTERVAL_MS,
  ).unref();
}

/**
 * Minimal options for the column `default`, which RocksDB requires although this class doesn't use it. They
 * also serve as the database-wide options.
 */
const UNUSED_COLUMN_OPTIONS: binding.ColumnOptions = {
  cacheSize: 64 * 1024,
  cacheIndexAndFilterBlocks: false,
  memtableMemoryBudget: 256 * 1024,
  compaction: "level",
  compression: false,
};

/** A scan fills the block cache only if it expects at most this many rows. */
const CACHED_SCAN_ROWS_MAX = 1_000;
/** Memory limit for one chunk of a scan. The last row may exceed it. */
const CHUNK_BYTES_MAX = 512 * 1024;

/**
 * The read-ahead size for each SST file that a long scan has open. RocksDB's default read-ahead is three
 * times slower on a cold disk, and larger sizes gain nothing. A scan that seeks gets less, because it may
 * need only one row of each read.
 */
const READ_AHEAD_BYTES = { scan: 256 * 1024, seeks: 32 * 1024 };

/**
 * The key under which padding (filler data) is written to fill the memtables and so force a flush. Any key
 * will do, because each batch of padding also restores the key's original value.
 */
const PADDING_KEY = Uint8Array.of(0);
/**
 * Padding (filler data that forces a flush) is written in chunks. This many chunks have the size of a
 * column's memtable budget.
 */
const PADDING_CHUNKS_PER_BUDGET = 64;
/**
 * How many chunks of padding force a flush. RocksDB flushes a column when two memtables are full. Each
 * memtable takes a little more than a quarter of the column's memtable budget.
 */
const PADDING_CHUNKS_PER_FLUSH = 40;
/** The smallest chunk of padding. RocksDB makes no memtable smaller than 64 KiB. */
const PADDING_CHUNK_BYTES_MIN = 4096;

/** A RocksDB write batch: changes that are already in native memory, and that `write` applies. */
export type NativeBatch = binding.BatchHandle;

/**
 * A RocksDB database with the checks that its binding lacks: calls after `close` and columns of other
 * databases throw instead of reaching native code, and errors are typed.
 *
 * All calls except open, close and an iterator's `load` run on the calling thread.
 */
export class NativeDatabase {
  readonly directory: string;
  readonly #database: binding.DatabaseHandle;
  readonly #columns: ReadonlyMap<
    string,
    { readonly column: binding.ColumnHandle; readonly valueEncoding: "buffer" }
  >;
  /** Empty batches for reuse. The garbage collector doesn't know how much memory a native batch holds. */
  readonly #freeBatches: NativeBatch[] = [];
  readonly #iterators = new Set<NativeIterator>();
  #isOpen = true;
  #writeFailure: unknown;
  #closePromise: Promise<void> | undefined;
  #readLock: DatabaseReadLock | undefined;
  /**
   * Protects the database's files from other programs. Only the thread that opened the database has a guard,
   * and only that thread may write.
   */
  #guard: FileGuard | undefined;

  private constructor(
    directory: string,
    database: binding.DatabaseHandle,
    columns: Readonly<Record<string, binding.ColumnHandle>>,
  ) {
    this.directory = directory;
    this.#database = database;
    this.#columns = new Map(
      Object.entries(columns).map(([name, column]) => [name, { column, valueEncoding: "buffer" }]),
    );
    openDatabases.add(this);
  }

  /**
   * Opens the database, after repairing what other programs have done to its files.
   *
   * @throws {StorageOpenError | StorageLockedError | StorageCorruptionError} The text says what to do.
   */
  static async open(options: NativeDatabaseOptions): Promise<NativeDatabase> {
    const { directory, createIfMissing, parallelism, readLock } = options;
    engine(); // loads the binding outside the `try`, because a load error is not about this directory
    let openedDatabase: NativeDatabase | undefined;
    try {
      if (createIfMissing) await makeDirectory(directory, 0o700);
      await keepOthersOut(directory);
      FileGuard.beforeOpen(directory, warn);
      const repairResult = repairOverlaidCopy(directory);
      if (typeof repairResult === "object")
        throw Object.assign(new Error(repairResult.refusal), { code: "LEVEL_CORRUPTION" });
      const database = engine().db_init(directory);
      const columns = await new Promise<Readonly<Record<string, binding.ColumnHandle>>>((resolve, reject) => {
        engine().db_open(
          database,
          {
            ...UNUSED_COLUMN_OPTIONS,
            createIfMissing,
            parallelism,
            // WAL compression costs more time than it saves, and `checkWal` couldn't read compressed records.
            walCompression: false,
            columns: { default: UNUSED_COLUMN_OPTIONS, ...options.columns },
          },
          (error, handles) => (error ? reject(error) : resolve(handles)),
        );
      });
      openedDatabase = new NativeDatabase(directory, database, columns);
      openedDatabase.#guard = new FileGuard(directory, {
        oldestNeededWal: () => Number(engine().db_get_property(database, "rocksdb.min-log-number-to-keep")),
        startFlush: openedDatabase.#startFlush.bind(openedDatabase, options.columns),
        warn,
      });
      openedDatabase.#readLock = readLock;
      readLock?.open(engine().db_get_handle(database));
      return openedDatabase;
    } catch (error) {
      await openedDatabase?.close();
      throw toOpenError(directory, error);
    }
  }

  /**
   * Attaches to a database that another thread has opened. Only the opening thread may close the database,
   * and only once this object is no longer used.
   */
  static attach(handle: bigint): NativeDatabase {
    const database = engine().db_init(handle);
    const columns = engine().db_open(database, {}, () => undefined);
    return new NativeDatabase("another thread", database, columns);
  }

  /**
   * Returns one result per key, in order.
   *
   * @throws {StorageCorruptionError} A block doesn't match its checksum.
   */
  getMany(column: string, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    const options = this.#column(column);
    let values: (Uint8Array | undefined | null)[];
    try {
      values = engine().db_get_many_sync(this.#database, keys, options);
    } catch (error) {
      throw toReadError(this.directory, error);
    }
    for (const value of values) {
      invariant(value !== null, "a read without a limit answers every key");
      countLookupBytes(value?.length ?? 0);
    }
    return values as (Uint8Array | undefined)[];
  }

  /** The current rows from `from` (included) to `to` (excluded). */
  scan(
    column: string,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: KeyValueScanOptions,
  ): KeyValueIterator {
    const handle = this.#column(column).column;
    if (to !== undefined && compareBytes(from, to) >= 0) return new EmptyIterator(() => this.#assertOpen());
    const {
      reverse = false,
      keysOnly = false,
      seeksBack = false,
      usesLoad = false,
      expect: expectedRows,
    } = options;
    try {
      const iterator = engine().iterator_init(this.#database, {
        column: handle,
        keyEncoding: "buffer",
        valueEncoding: "buffer",
        reverse,
        values: !keysOnly,
        gte: from.length === 0 ? undefined : from,
        lt: to,
        // A long scan must not replace the cached blocks that short reads need.
        fillCache: expectedRows !== undefined && expectedRows <= CACHED_SCAN_ROWS_MAX,
        highWaterMarkBytes: options.aheadBytesMax ?? CHUNK_BYTES_MAX,
        asyncIO: !usesLoad && expectedRows !== Infinity,
        ...(expectedRows === Infinity && { readaheadSize: READ_AHEAD_BYTES[seeksBack ? "seeks" : "scan"] }),
      });
      const nativeIterator = new NativeIterator(
        { from, to, reverse, expect: expectedRows, seeksBack, usesLoad },
        iterator,
        {
          directory: this.directory,
          assertOpen: () => this.#assertOpen(),
          onClosed: (closedIterator) => this.#iterators.delete(closedIterator),
        },
      );
      this.#iterators.add(nativeIterator);
      return nativeIterator;
    } catch (error) {
      throw toReadError(this.directory, error);
    }
  }

  /** Reads many rows at once, with their keys as strings. See `KeyValueStore`. */
  readNamed(column: string, scan: NamedScan): NamedRows | undefined {
    const handle = this.#column(column).column;
    const { from, to, keysOnly, rowsMax } = scan;
    const end = textRangeEnd(scan);
    if (end !== undefined && compareBytes(from, end) >= 0) return undefined;
    let iterator: binding.IteratorHandle | undefined;
    try {
      iterator = engine().iterator_init(this.#database, {
        column: handle,
        keyEncoding: "utf8",
        valueEncoding: "buffer",
        reverse: false,
        values: !keysOnly,
        gte: from.length === 0 ? undefined : from,
        lt: end,
        fillCache: false,
        highWaterMarkBytes: CHUNK_BYTES_MAX,
        asyncIO: true,
      });
      const chunk = engine().iterator_nextv_sync<string | Uint8Array>(iterator, rowsMax);
      const isEndOfRange = chunk.finished && end === to;
      const rows = chunk.rows.length > 0 || isEndOfRange ? toNamedRows(chunk, scan) : undefined;
      return rows && { ...rows, isLast: isEndOfRange };
    } catch (error) {
      throw toReadError(this.directory, error);
    } finally {
      if (iterator !== undefined) engine().iterator_close(iterator);
    }
  }

  /**
   * Returns an empty batch from the pool. The caller must give the batch back by passing it to `write` or
   * `drop`.
   */
  batch(): NativeBatch {
    return this.#freeBatches.pop() ?? engine().batch_init();
  }

  /** Adds a put to the batch. The key and the value are copied. */
  put(batch: NativeBatch, column: string, key: Uint8Array, value: Uint8Array): void {
    engine().batch_put(batch, key, value, this.#column(column));
  }

  del(batch: NativeBatch, column: string, key: Uint8Array): void {
    engine().batch_del(batch, key, this.#column(column));
  }

  /**
   * Applies all operations of a batch atomically, in order.
   *
   * @param sync If true, returns only after the write-ahead log was synced.
   * @throws {StorageWriteError} The write failed. Every later write fails too, until the database is opened
   *   again.
   */
  write(batch: NativeBatch, sync: boolean): void {
    this.#assertWritable();
    try {
      this.#guard!.guardWrite(() => engine().batch_write(this.#database, batch, { sync }));
    } catch (error) {
      this.#writeFailure = error;
      throw toWriteError(this.directory, error);
    } finally {
      this.drop(batch);
    }
  }

  /** Drops the operations of a batch. */
  drop(batch: NativeBatch): void {
    engine().batch_clear(batch);
    this.#freeBatches.push(batch);
  }

  /** Deletes [from, to) at once, without a sync. The time doesn't depend on the number of rows. */
  clearRange(column: string, from: Uint8Array, to: Uint8Array): void {
    const handle = this.#column(column).column;
    this.#assertWritable();
    if (compareBytes(from, to) >= 0) return;
    try {
      this.#guard!.guardWrite(() => engine().db_clear(this.#database, { column: handle, gte: from, lt: to }));
    } catch (error) {
      this.#writeFailure = error;
      throw toWriteError(this.directory, error);
    }
  }

  /**
   * Checks that no other program has deleted or truncated the database's files.
   *
   * @throws {StorageWriteError} A file is lost for good. Every later write throws it too.
   */
  checkFiles(): void {
    if (!this.#isOpen || this.#writeFailure !== undefined) return;
    try {
      this.#guard?.check();
    } catch (error) {
      this.#writeFailure = error;
      throw toWriteError(this.directory, error);
    }
  }

  /**
   * Starts a flush of all columns. The binding has no flush function, so this fills the memtables with
   * padding until RocksDB flushes them. The padding is overwritten in the same batch, so no reader sees it
   * and the flush drops it.
   */
  #startFlush(columns: NativeDatabaseOptions["columns"]): void {
    for (const [column, { memtableMemoryBudget }] of Object.entries(columns)) {
      const padding = new Uint8Array(
        Math.max(PADDING_CHUNK_BYTES_MIN, Math.ceil(memtableMemoryBudget / PADDING_CHUNKS_PER_BUDGET)),
      );
      const [originalValue] = this.getMany(column, [PADDING_KEY]);
      for (let chunk = 0; chunk < PADDING_CHUNKS_PER_FLUSH; chunk += 1) {
        const batch = this.batch();
        this.put(batch, column, PADDING_KEY, padding);
        if (originalValue === undefined) this.del(batch, column, PADDING_KEY);
        else this.put(batch, column, PADDING_KEY, originalValue);
        this.write(batch, false);
      }
    }
  }

  /** Syncs and closes. Other calls throw from now on. Every call returns the same promise. */
  close(): Promise<void> {
    this.#closePromise ??= this.#close();
    return this.#closePromise;
  }

  closeIterators(): void {
    for (const iterator of this.#iterators) iterator[Symbol.dispose]();
  }

  async #close(): Promise<void> {
    try {
      this.checkFiles(); // last chance to save rows whose WAL was lost: closing drops the memtables
    } catch (error) {
      warn(messageOf(error));
    }
    this.#isOpen = false;
    this.#readLock?.close();
    // Close the iterators here. The binding would close them on another thread, while the garbage collector
    // may free them on this thread.
    this.closeIterators();
    // An iterator with an asynchronous read in progress is closed only after that read.
    for (const iterator of [...this.#iterators]) await iterator.loading;
    try {
      await new Promise<void>((resolve, reject) => {
        engine().db_close(this.#database, (error) => (error ? reject(error) : resolve()));
      });
    } catch (error) {
      throw toWriteError(this.directory, error);
    } finally {
      openDatabases.delete(this);
      await this.#guard?.whenIdle();
    }
  }

  #column(name: string): { readonly column: binding.ColumnHandle; readonly valueEncoding: "buffer" } {
    this.#assertOpen();
    const column = this.#columns.get(name);
    invariant(column !== undefined, "a column is declared before it is used", { column: name });
    return column;
  }

  #assertOpen(): void {
    if (!this.#isOpen)
      throw new StorageClosedError(`Cannot use the database in ${this.directory}: it is closed`);
  }

  #assertWritable(): void {
    this.#assertOpen();
    if (this.#writeFailure !== undefined) throw toWriteError(this.directory, this.#writeFailure);
  }
}

class EmptyIterator implements KeyValueIterator {
  readonly #assertOpen: () => void;
  #closed = false;

  constructor(assertOpen: () => void) {
    this.#assertOpen = assertOpen;
  }

  next(): undefined {
    this.#assertOpen();
    if (this.#closed) throw new StorageClosedError("Cannot read on: the iterator is closed");
  }

  seek(): void {
    this.next();
  }

  [Symbol.dispose](): void {
    this.#closed = true;
  }
}

/**
 * Removes the rights of the group and of other users from a database's directory. RocksDB makes its files
 * readable by everybody, and the data directory above may be open too, as the root of a volume often is.
 */
async function keepOthersOut(directory: string): Promise<void> {
  const { mode } = await stat(directory);
  if ((mode & 0o077) === 0) return;
  await chmod(directory, mode & 0o7700).catch((error: unknown) => {
    // The directory belongs to another user, so this process needs those rights itself.
    if (!hasErrorCode(error, ["EPERM"])) throw error;
  });
}
