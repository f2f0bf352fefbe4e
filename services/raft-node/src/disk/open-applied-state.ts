import type { LogIndex } from "@quorate/raft";
import { SMALL_COLUMNS, STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { RocksSnapshotStorage, type RocksSnapshotStorageOptions } from "@quorate/storage-rocksdb";
import { AppliedState } from "./applied-state";

const MIB = 1024 * 1024;

/**
 * Returns the size of the memtables for a store that may grow to `quotaBytes`. It also sets the size of the table files,
 * which RocksDB all keeps open: a full store of up to 48 GiB has about 3000 of them.
 */
export function memtableBytesFor(quotaBytes: number): number {
  return Math.min(Math.max(quotaBytes / 128, 64 * MIB), 384 * MIB);
}

/**
 * Opens the state of the member in `directory`. The caller must close its storage.
 *
 * @param compacted The index before the beginning of the log. It decides whether a snapshot that was being installed is
 *   the state.
 */
export async function openAppliedState(
  directory: string,
  compacted: LogIndex,
  options: Pick<RocksSnapshotStorageOptions<StateColumn>, "share" | "memtableBytes"> = {},
): Promise<AppliedState> {
  const storage = await RocksSnapshotStorage.open<StateColumn>({
    directory,
    compacted,
    ...options,
    columns: STATE_COLUMNS,
    smallColumns: SMALL_COLUMNS,
  });
  return new AppliedState({ storage });
}
