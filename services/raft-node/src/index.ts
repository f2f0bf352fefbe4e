export { anchorOf, LOG_DIRECTORY } from "./log/log-end";
export { hasBegun } from "./startup/data-directory";
export { FORMATS } from "./formats";
export { EXIT } from "./exit-codes";
export { awaitFounding } from "./startup/founding/await-founding";
export type { FoundingDecision } from "./startup/founding/decide-founding";
export { Founders } from "./startup/founding/founders";
export {
  prepareFounding,
  readFoundingRecord,
  writeFoundingRecord,
  type Agreement,
} from "./startup/founding/founding-record";
export { NodeProcess, type StoppableService, type NodeProcessDependencies } from "./node-process";
export {
  checkNodeSettings,
  NODE_SETTINGS,
  parseNodeOptions,
  storeOptionsOf,
  type InitialMember,
  type NodeOptions,
} from "./options";
export {
  restoreMembers,
  type RestoredCluster,
  type RestoredMember,
  type RestoreMembersRequest,
} from "./startup/restore/restore-members";
export { continueCluster, type ContinuedCluster } from "./startup/restore/log-behind-state";
export {
  checkTarget,
  fillDirectory,
  isHalfRestored,
  RestoreTargetError,
} from "./startup/restore/target-directory";
export { storedIdentityOf } from "./startup/stored-identity";
export { startExitCode } from "./startup/exit-reasons";
export type { RunningNode } from "./wiring";
export { loadEngine } from "@quorate/storage-rocksdb";
export { askLeader, awaitVerdict, type PeerAccess } from "./healing/ask-leader";
export type { Applicant, HealRequest, Verdict, Wish } from "./healing/heal-messages";
export { OwnHealing } from "./startup/healing/own-healing";
export { readAdmission } from "./startup/healing/admission-file";
export { isLogInUse, openMemberCopy } from "./startup/restore/member-copy";
export { restartProcess } from "./startup/healing/restart-process";
