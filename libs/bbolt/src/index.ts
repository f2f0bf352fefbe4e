export { BucketReader, DatabaseReader, type DatabaseReaderOptions, type Row } from "./database-reader";
export {
  DatabaseWriter,
  type DatabaseWriterDependencies,
  type DatabaseWriterOptions,
} from "./database-writer";
export { DamagedDatabaseError, DamagedLogError } from "./errors";
export * from "./etcd/etcd-schema";
export { decodeLeaseRow, encodeLeaseRow, leaseKey, type EtcdLease } from "./etcd/lease-row";
export { revisionKey, revisionOfKey, type EtcdRevision } from "./etcd/revision-key";
export { isDatabase } from "./meta-page";
export { readAtOf, type ReadAt } from "./read-at";
export { EtcdLog, isLogFileName, type EntryPlace, type EtcdLogFile, type LoggedEntry } from "./log/etcd-log";
export {
  decodeMemberAttributes,
  type ChangeKind,
  type EtcdMemberAttributes,
  type LoggedCaller,
  type LoggedRequest,
} from "./log/logged-request";
export { UnknownEntryError, type EtcdConfigurationChange, type EtcdEntryId } from "./log/raft-messages";
export { decodeSnapshotFile, type EtcdSnapshotFile } from "./log/snapshot-file";
