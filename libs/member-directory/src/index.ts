export { hasMemberData, storedCluster } from "./data-directory";
export { StoredMemberError } from "./errors";
export { randomClusterId, reusesClusterName } from "./ids/cluster-id";
export {
  bootstrapClusterId,
  type InitialMember,
  initialMemberId,
  type InitialMemberIdentity,
  withInitialMemberIds,
  parseInitialCluster,
} from "./ids/member-ids";
export {
  etcdDefaultDirectory,
  etcdDirectory,
  configuredDataDir,
  hasTakenOver,
  TAKEOVER_SUBDIRECTORY,
  isEtcdDirectory,
  memberDirectory,
  resolveMemberDirectory,
  TAKEOVER_FILE,
} from "./member-directory";
export {
  FORMER_PREFIX,
  formerNodeDirectories,
  nextFormerName,
  replacedNodeDirectories,
} from "./former-members";
export { readMemberRecord, writeMemberRecord } from "./member-record";
export { readNodeDirectory } from "./node-directory";
export { AnchorFile } from "./node/anchor-file";
export { ANCHOR_FILE, readAnchor, LOG_DIRECTORY } from "./node/read-anchor";
export { namesWithPrefix, nextNumberedName, moveInto } from "./node/numbered-directories";
export {
  type CorruptPart,
  explainFence,
  FENCE_FILE,
  type FenceMarker,
  readFence,
  parseFenceMarker,
  writeFence,
} from "./node/fence-marker";
export { BOOT_FILE, recoverMember, RecoveryRefusedError } from "./node/recover-member";
export {
  reasonNotToQuarantine,
  SCRATCH_DIRECTORY,
  listQuarantined,
  quarantineData,
  SOURCES_FILE,
} from "./node/quarantine";
export {
  checkRestoreTarget,
  unfinishedRestores,
  fillDirectory,
  isHalfRestored,
  markHalfRestored,
  markRestored,
  RestoreTargetError,
} from "./node/target-directory";
export { FORMAT_1_RETIREMENT_SCHEMA, retirementOf } from "./migrations/flat-record";
export { BOOTSTRAP_FILE } from "./migrations/old-record-files";
export { MEMBER_FILE, readMemberIdentity, writeMemberIdentity } from "./record/member-file";
export {
  changeRecord,
  ensureDirectoryId,
  hasActiveLog,
  migrateRecord,
  readRecord,
  writeRecord,
} from "./record/record-file";
export { BOOTSTRAP_AGREEMENT_SCHEMA, LINEAGE_SCHEMA, RECORD_FILE, RECORD_FORMAT } from "./record-schema";
export { readRecoveryFile, RECOVERY_FORMAT } from "./record/recovery-file";
export { isInstallingStagedData, installStagedData, STAGED_DATA_DIRECTORY } from "./node/staged-data";
export * from "./record/recovery-intent-file";
export * from "./data-directory-handle";
