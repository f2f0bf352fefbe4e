// Under which id does a member without data take part in a cluster that runs?
export { requestAdmission, hasLeftFormerId, joinUnderNewId, needsNewId, chooseRequestedRole } from "./admission";
export { firstRun } from "./first-run";
export * from "./late-founder";
export { joinAsAdded, reportForAwaitedVoter } from "./listed-member";
export { joinRestoredCluster } from "./restored-cluster";
