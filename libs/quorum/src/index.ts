export {
  isVoter,
  membersOf,
  pickWitnessKeys,
  roleIn,
  votersOf,
  type Configuration,
  type VoterSets,
} from "./configuration";
export { isHalf, isMajority, includesMajority, majorityOf, toleratedFailures } from "./majority";
export { hasVote, isLearnerRole, roleOfLearnerFlag, type ByRole, type MemberRole } from "./member-role";
export {
  couldBeQuorum,
  isQuorum,
  intersectsEveryQuorum,
  quorumValue,
  voteResult,
  type Claims,
  type VoteResult,
} from "./quorum";
export { faultToleranceOverLinks } from "./links";
export { isStandby, standbySitesOf, type StandbyFlag, type Standing } from "./standby";
