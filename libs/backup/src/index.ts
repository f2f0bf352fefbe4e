export { findSurroundingBackups } from "./surrounding-backups";
export { BackupCatalog } from "./backup-catalog";
export { BackupKey } from "./backup-key";
export { listClusterNames } from "./backup-listing";
export { parseBackupName } from "./backup-names";
export { highestRevisionIn } from "./revision-jump";
export { findClockJumps } from "./backup-order";
export { BackupRepository, type RepositoryProblem, type RepositoryProgress } from "./backup-repository";
export {
  requireChain,
  findChainToTarget,
  findChain,
  chainLinksById,
  listedIdOf,
  timelineOf,
  type BackupChain,
  type RestorePoint,
  type RestoreTarget,
} from "./chain";
export { decodeData, encodeData } from "./data-file";
export {
  BackupCorruptError,
  BackupFormatError,
  BackupKeyError,
  BackupRemovedError,
  BackupUnreadableError,
  isExpectedBackupError,
  KeyFileError,
  NoSuchBackupError,
} from "./errors";
export { branchesOf, FIRST_BRANCH, groupIntoHistories, lastBackupTime, type History } from "./histories";
export { inParallel } from "./in-parallel";
export { planFromTarget, readWithFallback, type ListedTarget } from "./plan-from-target";
export type { Branch } from "./lineage";
export {
  BACKUP_FORMAT,
  backupId,
  decodeManifest,
  isBackupId,
  parseBackupId,
  type BackupEnd,
  type BackupHead,
  type BackupKind,
  type BackupRecord,
  type Manifest,
  type RevisionTimestamp,
  type StreamPosition,
} from "./manifest";
export { planMerge } from "./merge-plan";
export { mergeBackups, readChain, readLastOfChain } from "./segments";
export { chainInStream, isSameStream, type BackupLink } from "./stream";
export { planDiscard, planExpiry, unusableBackupIds } from "./removal-plan";
export { rememberedBackupsAt, toRememberedBackups } from "./remembered-backups";
export { requestForPlan } from "./request-for-plan";
export { findMissingBackup, type RememberedBackup } from "./restore-doubts";
export {
  findHistory,
  HistoryChoiceError,
  historyOfCluster,
  originOf,
  planRestore,
  PointUnavailableError,
  type RestorePlan,
  type RestoreRequest,
} from "./restore-plan";
export { Timeline } from "./timeline";
export type { RetentionPolicy } from "./retention";
export type { BlobInfo, BlobStore, ListHints } from "./blobs/blob-store";
export { DeferredBlobStore } from "./blobs/deferred-blob-store";
export { DirectoryBlobStore } from "./blobs/directory-blob-store";
export * from "./blobs/errors";
export { loadS3Bucket, locateBlobStore, openBlobStore } from "./blobs/open-blob-store";
export { s3AddressProblem } from "./blobs/s3-address";
export type { Failure as S3Failure, S3Bucket } from "./blobs/s3-bucket";
export { S3_FILES_SCHEMA, s3FilesFromEnv, useS3Files, type S3Files } from "./blobs/s3-files";
export { homeProfileFiles, readProfile as readS3Profile, useHomeProfileFiles } from "./blobs/s3-profile";
export { s3Expiries } from "./blobs/s3-expiries";
export * from "./continuity";
export * from "./known-targets";
export * from "./member-memory";
