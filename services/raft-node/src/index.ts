export { FORMATS } from "./formats";
export { EXIT } from "./exit-codes";
export { NodeProcess, type StoppableService } from "./node-process";
export {
  checkNodeSettings,
  NODE_SETTINGS,
  parseNodeOptions,
  parseStoreOptions,
  type ParsedNodeOptions,
} from "./options";
export {
  checkOmittedMembers,
  checkStartSettings,
  parseInitialMembers,
  requestedRoleOf,
} from "./start-settings";
export {
  restoreMembers,
  type RestoredMember,
  type RestoreMembersRequest,
} from "./startup/restore/restore-members";
export { continueCluster } from "./startup/restore/log-after-state";
export { readIdentityFromDatabases } from "./startup/stored-identity";
export { repairOverlaidData } from "./startup/overlaid-data";
export { startExitCode } from "./startup/exit-reasons";
export type { RunningNode } from "./wiring";
export { loadEngine, processorLevel } from "@quorate/storage-rocksdb";
export type { PeerAccess } from "./healing/query-leader";
export { requestOnBootstrapSubject, serveBootstrapSubject } from "./messages/bootstrap-subject";
export { NodeHost } from "./lifecycle/node-host";
export type { RunningMemberHost } from "./lifecycle/rival-cluster-monitor";
export { recoverInPlace } from "./lifecycle/recover-in-place";
export { readExpectedVoters, writeExpectedVoters } from "./disaster/expected-voters";
export { surveyFromCopy, surveyFromStatus, type StoppedMemberSurvey } from "./lifecycle/survey-responses";
export { readSources, type KnownBackups } from "./disaster/known-sources";
export { readLastWriteTime } from "./lifecycle/measure-data";
export { requestSurvey, existsAsync, type RunningSurvey } from "./lifecycle/survey-file";
export { toLifecycleFlags } from "./lifecycle/node-flags";
export { queryMemberReports, queryNodeStatus } from "./lifecycle/member-reports";
export { isLogInUse, openMemberCopy, type CopyContents } from "./startup/restore/member-copy";
