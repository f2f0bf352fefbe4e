import type { MemoryBudget } from "@quorate/memory";
import type { LogIndex } from "@quorate/raft";
import {
  ROW_KEY_BYTES_MAX,
  SMALL_COLUMNS,
  STATE_COLUMNS,
  type StateColumn,
  type StateMachineOptions,
} from "@quorate/state-machine";
import { RocksSnapshotStorage, type RocksSnapshotStorageOptions } from "@quorate/storage-rocksdb";
import { AppliedState } from "./applied-state";

const MIB = 1024 * 1024;

/** The sizes of the applied state's memtables and caches. */
export interface StateMemory {
  /** The sizes of RocksDB's memtables and block caches. */
  readonly store: Pick<
    RocksSnapshotStorageOptions<StateColumn>,
    "memtableBytes" | "cacheBytes" | "columnCacheBytesMax"
  >;
  /** The size of the state machine's cache of key-values. */
  readonly rows: Pick<StateMachineOptions, "cacheBytesMax">;
}

/**
 * Returns the memtable and cache sizes for a store that may grow to `quotaBytes`. The memtable size also sets
 * the size of the SST files, and RocksDB keeps all of these files open. A full store of up to 48 GiB has
 * about 3000 files, and more with a small memory budget.
 */
export function computeStateMemory(budget: MemoryBudget, quotaBytes: number): StateMemory {
  // The "event" column holds the large values. Its block cache fills up even if the store is small, because
  // RocksDB keeps the blocks of deleted SST files until the cache is full. So unless the user has set a
  // memory limit, that cache is capped at the size that the index blocks of a full store need.
  const eventCacheBytes =
    budget.limit.source === "machine" ? Math.max(Math.floor(quotaBytes / 256), 32 * MIB) : Infinity;
  return {
    store: {
      memtableBytes: Math.min(Math.max(quotaBytes / 128, 64 * MIB), budget.stateMemtableBytes),
      cacheBytes: budget.blockCacheBytes,
      columnCacheBytesMax: { event: eventCacheBytes },
    },
    rows: { cacheBytesMax: budget.keyValueCache.bytesMax },
  };
}

/**
 * Opens the applied state of the member in `directory`. The caller must close the state's storage.
 *
 * @param compactedIndex The last index that was compacted out of the Raft log. If a snapshot installation was
 *   interrupted, this index decides whether the snapshot has become the state.
 */
export async function openAppliedState(
  directory: string,
  compactedIndex: LogIndex,
  {
    readLock,
    store,
    rows,
  }: Pick<RocksSnapshotStorageOptions<StateColumn>, "readLock"> & Partial<StateMemory> = {},
): Promise<AppliedState> {
  const storage = await RocksSnapshotStorage.open<StateColumn>({
    directory,
    compacted: compactedIndex,
    readLock,
    ...store,
    columns: STATE_COLUMNS,
    smallColumns: SMALL_COLUMNS,
    keyBytesMax: ROW_KEY_BYTES_MAX,
    lookupColumns: ["latest"],
  });
  return new AppliedState({ storage, share: readLock }, rows);
}
