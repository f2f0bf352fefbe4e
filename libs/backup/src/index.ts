export { BackupCatalog } from "./backup-catalog";
export { BackupKey } from "./backup-key";
export { clockJumps, inOrder, type ClockJump } from "./backup-order";
export {
  BackupRepository,
  clustersIn,
  type BackupRepositoryOptions,
  type RepositoryContents,
  type RepositoryProblem,
  type RepositoryProgress,
} from "./backup-repository";
export {
  chainOf,
  chainTo,
  linksOf,
  type BackupChain,
  type BackupLink,
  type RestorePoint,
  type RestoreTarget,
} from "./chain";
export { CHUNK_BYTES_MAX, decodeData, encodeData } from "./data-file";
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
export { planRetention, type RetentionPlan, type RetentionPolicy, type RetentionReason } from "./retention";
export type { BlobInfo, BlobStore } from "./blobs/blob-store";
export { DirectoryBlobStore } from "./blobs/directory-blob-store";
export * from "./blobs/errors";
export { openBlobStore } from "./blobs/open-blob-store";
