import type { LogIndex } from "@quorate/raft";
import { SMALL_COLUMNS, STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { RocksSnapshotStorage } from "@quorate/storage-rocksdb";

/** Opens or creates the state in a data directory that has no log yet. */
export function openState(directory: string): Promise<RocksSnapshotStorage<StateColumn>> {
  return RocksSnapshotStorage.open<StateColumn>({
    directory,
    compacted: 0 as LogIndex,
    columns: STATE_COLUMNS,
    smallColumns: SMALL_COLUMNS,
  });
}
