export { BucketReader, DatabaseReader, type DatabaseReaderOptions, type Row } from "./bbolt/database-reader";
export {
  DatabaseWriter,
  type DatabaseWriterDependencies,
  type DatabaseWriterOptions,
} from "./bbolt/database-writer";
export { DamagedDatabaseError, DamagedLogError } from "./file/errors";
export * from "./rows/etcd-schema";
export { decodeLeaseRow, encodeLeaseRow, leaseKey, type EtcdLease } from "./rows/lease-row";
export { revisionKey, revisionOfKey, type EtcdRevision } from "./rows/revision-key";
export { isDatabase } from "./bbolt/meta-page";
export { readAtOf, type ReadAt } from "./file/read-at";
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
export { InputFile } from "./file/input-file";
export { etcdAuthRows } from "./rows/etcd-auth-rows";
export { EtcdSnapshot } from "./snapshot/etcd-snapshot";
export { SpoolFile } from "./snapshot/spool-file";
