export {
  isVoter,
  membersOf,
  pickWitnessKeys,
  roleIn,
  votersOf,
  type Configuration,
  type VoterSets,
} from "./configuration";
export { isHalf, isMajority, includesMajority, majorityOf, spareVoters } from "./majority";
export { hasVote, isLearnerRole, roleOfLearnerFlag, type ByRole, type MemberRole } from "./member-role";
export {
  couldBeQuorum,
  isQuorum,
  meetsEveryQuorum,
  quorumValue,
  voteResult,
  type Claims,
  type VoteResult,
} from "./quorum";
export { spareVotersOverLinks } from "./links";
export { isStandby, standbySitesOf, type StandbyFlag, type Standing } from "./standby";
