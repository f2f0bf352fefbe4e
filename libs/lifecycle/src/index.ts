export {
  forceReplacesPeerUrls,
  membersToDial,
  urlsAfterRecovery,
  urlsToProbeForOtherClusters,
} from "./addresses";
export * from "./advice";
export { areAllBackupsIgnored, initialMemberResponse } from "./bootstrap";
export * from "./data-directory";
export * from "./inputs";
export { reportForAwaitedVoter } from "./join";
export {
  advertisedPeerUrls,
  findLeader,
  seesPredecessor,
  isFreshRestore,
  observeVoters,
} from "./observations";
export * from "./record";
export * from "./recovery";
export * from "./recovery-plan";
export * from "./running";
export { isUnusedSinceRecovery } from "./split-brain";
export { decide } from "./start";
export type { QuarantinedPart, Refusal, Run, Step, Wait } from "./step";
