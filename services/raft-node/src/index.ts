export { FORMATS } from "./formats";
export { EXIT } from "./exit-codes";
export { NodeProcess, type StoppableService } from "./node-process";
export {
  checkNodeSettings,
  NODE_SETTINGS,
  parseNodeOptions,
  storeOptionsOf,
  type NodeOptions,
} from "./options";
export {
  restoreMembers,
  type RestoredMember,
  type RestoreMembersRequest,
} from "./startup/restore/restore-members";
export { continueCluster } from "./startup/restore/log-behind-state";
export { storedIdentityOf } from "./startup/stored-identity";
export { repairOverlaidData } from "./startup/overlaid-data";
export { startExitCode } from "./startup/exit-reasons";
export type { RunningNode } from "./wiring";
export { loadEngine, processorLevel } from "@quorate/storage-rocksdb";
export type { PeerAccess } from "./healing/ask-leader";
export { BaseHost, type HostOptions } from "./lifecycle/base-host";
export type { WatchedHost } from "./lifecycle/rival-cluster-monitor";
export { decidedOptions } from "./lifecycle/node-host";
export { runLifecycle, type LifecycleHost } from "./lifecycle/run-lifecycle";
export { isLogInUse, openMemberCopy } from "./startup/restore/member-copy";
