export { reportForAwaitedVoter } from "./admission";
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
export * from "./data-directory";
export { leaderAmong } from "./leaders";
export * from "./advice/folder-texts";
export * from "./advice/recovery-texts";
export { isCautious, isRelistedByForce, membersToCall, urlsAfterRecovery } from "./moves";
export * from "./record";
export * from "./recovery";
export * from "./advice/remedy";
export * from "./review";
export type * from "./running-facts";
export type { Refusal, Run, Step, Wait } from "./step";
export { afterSuccession, obstacleTo, successionOf, type RecoveryRequest } from "./succession";
export { retirementText } from "./with-data";
