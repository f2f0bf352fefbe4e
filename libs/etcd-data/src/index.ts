export { DatabaseReader } from "./bbolt/database-reader";
export { CorruptDatabaseError, CorruptLogError } from "./file/errors";
export * from "./rows/etcd-schema";
export { decodeLeaseRow, encodeLeaseRow, type EtcdLease } from "./rows/lease-row";
export { parseRevisionKey } from "./rows/revision-key";
export { isDatabase } from "./bbolt/meta-page";
export { readFromMemory } from "./file/read-at";
export { ChangingDatabase } from "./bbolt/changing-database";
export { EtcdLog, isLogFileName, type LogBookmark, type LoggedEntry } from "./log/etcd-log";
export { readLogFile } from "./log/read-log-file";
export {
  decodeLoggedCaller,
  decodeLoggedRequest,
  decodeMemberAttributes,
  type ChangeKind,
  type LoggedCaller,
  type LoggedRequest,
  type V2Request,
} from "./log/logged-request";
export { type EtcdConfigurationChange, type EtcdEntryId } from "./log/raft-messages";
export { decodeSnapshotFile, type EtcdSnapshotFile } from "./log/snapshot-file";
export { InputFile } from "./file/input-file";
export {
  etcdAuthRows,
  etcdChanges,
  EtcdHistory,
  readEtcdLeases,
  etcdMemberIds,
  readSnapshotQuotas,
  readEtcdRevisions,
  type EtcdChange,
} from "./rows/etcd-rows";
export { EtcdSnapshot } from "./snapshot/etcd-snapshot";
export { SpoolFile } from "./snapshot/spool-file";
export { snapshotStatus, type SnapshotStatus } from "./snapshot/snapshot-status";
export { fileHash, type FileHash } from "./snapshot/file-hash";
export { buildInitialLog } from "./restore/first-log";
export { writeRestoredDatabase, type RestoreRequest } from "./restore/restored-database";
export { createStaleMarker, detectStaleness, type Staleness } from "./restore/stale-marker";
