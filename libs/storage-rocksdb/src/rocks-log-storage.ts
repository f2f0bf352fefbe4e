/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import {
  KeyValueLogStorage,
  LOG_COLUMNS,
  type KeyValueLogStorageOptions,
  type LogColumn,
  type ExpectedLogOwner,
  type LogBootstrap,
  type LogStorage,
  StorageCorruptionError,
  StorageIdentityError,
  EmptyLogError,
} from "@quorate/storage";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { RocksKeyValueStore } from "./rocks-key-value-store";

export interface RocksLogStorageOptions {
  /** The directory that holds only this database: `raft/` in the data directory of a member. */
  readonly directory: string;
  /**
   * Size of the block cache. Default 8 MiB, because Raft keeps the newest entries in memory and old ones are
   * read once.
   */
  readonly cacheBytes?: number;
  /**
   * Size of the memtables; see {@link RocksKeyValueStore}. The write-ahead log grows to six times this.
   * Default 32 MiB.
   */
  readonly memtableBytes?: number;
  /**
   * The maximum total size of the newest entries that are loaded when the log is opened (`start.tail`).
   * Default 8 MiB.
   */
  readonly tailBytesMax?: number;
}

const MIB = 1024 * 1024;

/**
 * A {@link LogStorage} on its own RocksDB database. It belongs to the log-writer thread: every `append`
 * blocks the thread until the sync is done.
 */
export const RocksLogStorage = {
  /**
   * Creates and opens the log of a new member. The directory may exist if it is empty or left by an
   * interrupted `create`.
   *
   * @throws {StorageIdentityError} The directory holds a member or other files.
   */
  async create(options: RocksLogStorageOptions, bootstrap: LogBootstrap): Promise<LogStorage> {
    const { directory } = options;
    if (listFiles(directory).length > 0 && !holdsDatabase(directory)) {
      throw new StorageIdentityError(
        `Cannot create a member in ${directory}: there are other files in it. Choose an empty directory`,
      );
    }
    const store = await openStore(options, true);
    return closeOnError(store, () => KeyValueLogStorage.create(logOptions(options), store, bootstrap));
  },

  /**
   * Opens the log and increments the member's incarnation (the count of its starts).
   *
   * @param expectedOwner The expected owner of the log; not checked if missing.
   * @throws {StorageIdentityError} The directory holds no member, or another one.
   * @throws {StorageFormatError} A newer version wrote the log. Nothing was changed.
   * @throws {StorageCorruptionError} Files or rows are missing or corrupt.
   */
  async open(options: RocksLogStorageOptions, expectedOwner?: ExpectedLogOwner): Promise<LogStorage> {
    const { directory } = options;
    if (listFiles(directory).length === 0) {
      throw new EmptyLogError(
        `Cannot open the log in ${directory}: the directory is empty or missing. Check that its volume is mounted. ` +
          `A member that lost its directory must be removed from the cluster and added as a new one`,
      );
    }
    if (!holdsDatabase(directory)) {
      throw new StorageCorruptionError(
        `Cannot open the log in ${directory}: there are files in it, but the one named CURRENT is missing. ` +
          `Keep them: they may hold writes that nobody else has. If the cluster serves without this member, replace it by a new one`,
      );
    }
    const store = await openStore(options, false);
    return closeOnError(store, () => KeyValueLogStorage.open(logOptions(options), store, expectedOwner));
  },
};

function openStore(
  options: RocksLogStorageOptions,
  createIfMissing: boolean,
): Promise<RocksKeyValueStore<LogColumn>> {
  return RocksKeyValueStore.open<LogColumn>({
    directory: options.directory,
    columns: LOG_COLUMNS,
    smallColumns: ["meta"],
    cacheBytes: options.cacheBytes ?? 8 * MIB,
    memtableBytes: options.memtableBytes ?? 32 * MIB,
    createIfMissing,
  });
}

function logOptions({
  directory,
  tailBytesMax = 8 * MIB,
}: RocksLogStorageOptions): KeyValueLogStorageOptions {
  return { location: directory, tailBytesMax };
}

/** Closes the store after an error, so that it doesn't stay locked. */
async function closeOnError<T>(store: AsyncDisposable, useStore: () => T): Promise<T> {
  try {
    return useStore();
  } catch (error) {
    await store[Symbol.asyncDispose]();
    throw error;
  }
}

function listFiles(directory: string): readonly string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

/** Whether the directory holds a database. RocksDB creates the file `CURRENT` together with it. */
function holdsDatabase(directory: string): boolean {
  return existsSync(join(directory, "CURRENT"));
}
