export { BackupCatalog } from "./backup-catalog";
export { BackupKey } from "./backup-key";
export { clockJumps, inOrder } from "./backup-order";
export { BackupRepository, clustersIn, type RepositoryProgress } from "./backup-repository";
export { chainOf, chainTo, linksOf, type BackupLink, type RestorePoint, type RestoreTarget } from "./chain";
export { decodeData, encodeData } from "./data-file";
export {
  BackupDamagedError,
  BackupFormatError,
  BackupKeyError,
  KeyFileError,
  NoSuchBackupError,
} from "./errors";
export {
  backupId,
  decodeManifest,
  formatOf,
  isBackupId,
  type BackupEnd,
  type BackupHead,
  type BackupKind,
  type BackupRecord,
  type Manifest,
  type RevisionMark,
} from "./manifest";
export { planRetention, type RetentionPolicy } from "./retention";
export type { BlobInfo, BlobStore } from "./blobs/blob-store";
export { DeferredBlobStore } from "./blobs/deferred-blob-store";
export { DirectoryBlobStore } from "./blobs/directory-blob-store";
export * from "./blobs/errors";
export { loadS3Bucket, locateBlobStore, openBlobStore } from "./blobs/open-blob-store";
export type { Failure as S3Failure, S3Bucket } from "./blobs/s3-bucket";
export { s3Expiries } from "./blobs/s3-expiries";
