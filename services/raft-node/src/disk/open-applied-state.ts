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
  readonly store: Pick<
    RocksSnapshotStorageOptions<StateColumn>,
    "memtableBytes" | "cacheBytes" | "columnCacheBytesMax"
  >;
  readonly rows: Pick<StateMachineOptions, "cacheBytesMax">;
}

/**
 * Returns the sizes for a store that may grow to `quotaBytes`. The memtables also set the size of the table
 * files, which RocksDB all keeps open: a full store of up to 48 GiB has about 3000 of them, and more with a
 * small budget.
 */
export function computeStateMemory(budget: MemoryBudget, quotaBytes: number): StateMemory {
  // RocksDB keeps the blocks of deleted tables until its cache is full. So its cache of large values fills
  // however small the store is. Unless the user has chosen a limit, it gets what the indexes of a full store
  // need.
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
 * Opens the state of the member in `directory`. The caller must close its storage.
 *
 * @param compacted The index before the beginning of the log. It decides whether a snapshot that was being
 *   installed is the state.
 */
export async function openAppliedState(
  directory: string,
  compacted: LogIndex,
  {
    readLock: share,
    store,
    rows,
  }: Pick<RocksSnapshotStorageOptions<StateColumn>, "readLock"> & Partial<StateMemory> = {},
): Promise<AppliedState> {
  const storage = await RocksSnapshotStorage.open<StateColumn>({
    directory,
    compacted,
    readLock: share,
    ...store,
    columns: STATE_COLUMNS,
    smallColumns: SMALL_COLUMNS,
    keyBytesMax: ROW_KEY_BYTES_MAX,
    lookupColumns: ["latest"],
  });
  return new AppliedState({ storage, share }, rows);
}
