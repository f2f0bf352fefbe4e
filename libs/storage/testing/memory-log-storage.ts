import { binaryString, binaryStringToBytes } from "@quorate/base";
import type { EntryId, HardState } from "@quorate/raft";
import {
  KeyValueLogStorage,
  type KeyValueLogStorageOptions,
  type ExpectedLogOwner,
  type LogBootstrap,
} from "../src/key-value-log-storage";
import { ENTRY_COLUMNS } from "../src/entry-columns";
import {
  entryKey,
  decodeEntryRow,
  decodeHardStateRow,
  LOG_COLUMNS,
  META_KEYS,
  decodeNumbersRow,
  type LogColumn,
} from "../src/log-rows";
import type { LogStorage } from "../src/log-storage";
import { MemoryDisk, type MemoryDiskOptions } from "../src/memory-disk";
import { MemoryKeyValueStore } from "../src/memory-key-value-store";

/** The disk of a {@link MemoryLogStorage}. Open it again to restart the member. */
export class MemoryLogDisk extends MemoryDisk<LogColumn> {
  /** @param options See {@link MemoryDisk}. */
  constructor(options: MemoryDiskOptions = {}) {
    super(LOG_COLUMNS, options);
  }

  // The getters and methods below read only durable data. They can be used while the log is open.

  /** The last entry. If the log is empty, the last removed one. */
  get end(): EntryId {
    const compacted = this.#compacted;
    const ends = ENTRY_COLUMNS.flatMap((column) => {
      const key = this.durableTree(column).maxKey();
      return key === undefined ? [] : (this.#row(column, binaryStringToBytes(key), decodeEntryRow) ?? []);
    });
    const { term, index } = [compacted, ...ends].reduce((a, b) => (b.index > a.index ? b : a));
    return { term, index };
  }

  get hardState(): HardState | undefined {
    return this.#row("meta", META_KEYS.hardState, decodeHardStateRow);
  }

  /** True if `entry` is in the log or was already removed. */
  hasEntry({ term, index }: EntryId): boolean {
    if (index <= this.#compacted.index) return true;
    return ENTRY_COLUMNS.some((column) => this.#row(column, entryKey(index), decodeEntryRow)?.term === term);
  }

  get #compacted(): EntryId {
    const row = this.#row("meta", META_KEYS.compacted, (key, value) => decodeNumbersRow(key, value, 3));
    const [term = 0, index = 0] = row ?? [];
    return { term, index } as EntryId;
  }

  #row<Read>(
    column: LogColumn,
    key: Uint8Array,
    read: (key: Uint8Array, row: Uint8Array) => Read | undefined,
  ): Read | undefined {
    const row = this.durableTree(column).get(binaryString(key));
    return row && read(key, row);
  }
}

const TAIL_BYTES_MAX = 8 * 1024 * 1024;
const LOCATION = "the memory disk";

type MemoryLogOptions = Partial<Omit<KeyValueLogStorageOptions, "location">>;

/**
 * A {@link LogStorage} in memory. It stores the same rows as the one on RocksDB, so simulations test the
 * encoding and the checks too.
 */
export const MemoryLogStorage = {
  /**
   * Creates the log of a new member on `disk`.
   *
   * @throws {StorageIdentityError} It already holds a member.
   */
  create(disk: MemoryLogDisk, bootstrap: LogBootstrap, options: MemoryLogOptions = {}): LogStorage {
    return closeOnError(new MemoryKeyValueStore(disk), (store) =>
      KeyValueLogStorage.create(
        { location: LOCATION, tailBytesMax: TAIL_BYTES_MAX, ...options },
        store,
        bootstrap,
      ),
    );
  },

  /**
   * Starts the member on `disk` and raises its incarnation by one.
   *
   * @throws {StorageIdentityError} The disk is empty or belongs to another member.
   */
  open(disk: MemoryLogDisk, expected?: ExpectedLogOwner, options: MemoryLogOptions = {}): LogStorage {
    return closeOnError(new MemoryKeyValueStore(disk), (store) =>
      KeyValueLogStorage.open(
        { location: LOCATION, tailBytesMax: TAIL_BYTES_MAX, ...options },
        store,
        expected,
      ),
    );
  },
};

/** Closes the store after an error, so that the disk doesn't stay locked. */
function closeOnError<T>(
  store: MemoryKeyValueStore<LogColumn>,
  use: (store: MemoryKeyValueStore<LogColumn>) => T,
): T {
  try {
    return use(store);
  } catch (error) {
    void store[Symbol.asyncDispose](); // in memory this is done when the call returns
    throw error;
  }
}
