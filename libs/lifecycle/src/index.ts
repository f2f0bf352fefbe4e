export { reportForAwaitedVoter } from "./admission";
export * from "./compare-copies";
export { decide } from "./decide";
export {
  describeCopies,
  founderAnswer,
  type AskedFounder,
  type CopyStatus,
  type FounderAnswer,
} from "./decide-founding";
export * from "./facts";
export * from "./lineage";
export * from "./judge-folder";
export { leaderAmong } from "./leaders";
export * from "./losses";
export { KEEP_GRACE_MS, withLossConfirmed } from "./meeting";
export { isCautious, isRelistedByForce, membersToCall, urlsAfterRecovery } from "./moves";
export { FIRST_CHANGE, type RecentChanges } from "./recent-changes";
export * from "./record";
export * from "./recovery";
export * from "./remedy";
export * from "./review";
export type * from "./running-facts";
export type { Refusal, Run, Step, Wait } from "./step";
export {
  afterSuccession,
  lossIndexOf,
  obstacleTo,
  precedesRecovery,
  successionOf,
  type RecoveryRequest,
} from "./succession";
export { retirementText } from "./with-data";
