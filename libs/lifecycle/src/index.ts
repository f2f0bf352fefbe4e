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
export type * from "./facts";
export { afterSuccession, awaitedFailover, FAILOVER_ORDER_MS, precedesFailover } from "./failover";
export * from "./lineage";
export * from "./judge-folder";
export { leaderAmong } from "./leaders";
export * from "./losses";
export { isCautious, isRelistedByForce, membersToCall, urlsAfterRecovery } from "./moves";
export { FIRST_CHANGE, type RecentChanges } from "./recent-changes";
export * from "./record";
export * from "./recovery";
export * from "./remedy";
export * from "./review";
export type { Refusal, Run, Step, Wait } from "./step";
export { retirementText } from "./with-data";
