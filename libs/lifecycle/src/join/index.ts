// Under which id does a member without data take part in a cluster that runs?
export {
  requestAdmission,
  hasAbandonedFormerId,
  joinUnderNewId,
  needsNewId,
  chooseRequestedRole,
} from "./admission";
export { startFirstRun } from "./first-run";
export * from "./late-initial-member";
export { joinAsAdded, reportForAwaitedVoter } from "./listed-member";
export { joinRestoredCluster } from "./restored-cluster";
