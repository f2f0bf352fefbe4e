import { memoryBudget, processMemory } from "@quorate/memory";
import type { LogIndex } from "@quorate/raft";
import { ROW_KEY_BYTES_MAX, SMALL_COLUMNS, STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { RocksSnapshotStorage } from "@quorate/storage-rocksdb";

const MIB = 1024 * 1024;

/** Opens or creates the state database (RocksDB) in a data directory that has no Raft log yet. */
export function openState(directory: string): Promise<RocksSnapshotStorage<StateColumn>> {
  const budget = processMemory()?.budget ?? memoryBudget(undefined);
  return RocksSnapshotStorage.open<StateColumn>({
    directory,
    compacted: 0 as LogIndex,
    columns: STATE_COLUMNS,
    smallColumns: SMALL_COLUMNS,
    keyBytesMax: ROW_KEY_BYTES_MAX,
    lookupColumns: ["latest"],
    memtableBytes: Math.min(64 * MIB, budget.stateMemtableBytes),
    cacheBytes: Math.min(32 * MIB, budget.blockCacheBytes),
  });
}
