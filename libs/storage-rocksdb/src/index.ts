export { DatabaseShare } from "./database-share";
export { engine as loadEngine } from "./engine";
export { RocksKeyValueStore, type RocksKeyValueStoreOptions } from "./rocks-key-value-store";
export { RocksSnapshotStorage, type RocksSnapshotStorageOptions } from "./rocks-snapshot-storage";
export { SharedStoreReader, type KeyValueReads } from "./shared-store-reader";
export { checkWal, type WalDamage } from "./wal-check";
export { RocksLogStorage, type RocksLogStorageOptions } from "./rocks-log-storage";
export { countEngineCalls } from "./engine";
export { noticeLookups } from "./read-bytes";
