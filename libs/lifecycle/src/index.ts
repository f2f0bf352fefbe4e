export { isRelistedByForce, membersToCall, urlsAfterRecovery, watchedUrls } from "./addresses";
export * from "./advice";
export { areBackupsGivenUp, initialMemberResponse } from "./bootstrap";
export * from "./data-directory";
export * from "./facts";
export { reportForAwaitedVoter } from "./join";
export {
  advertisedPeerUrls,
  findLeader,
  seesPredecessor,
  isUnledRestore,
  observeVoters,
} from "./observations";
export * from "./record";
export * from "./recovery";
export * from "./recovery-plan";
export * from "./running";
export { knowsNoWrite } from "./split-brain";
export { decide } from "./start";
export type { QuarantinedPart, Refusal, Run, Step, Wait } from "./step";
