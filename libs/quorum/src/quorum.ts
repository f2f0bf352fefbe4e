/**
 * Says whether some members can decide for their cluster. They need a quorum of *each* voter set of a
 * configuration (thesis §4.3). Unless the configuration is joint, the outgoing set is empty and always
 * agrees.
 *
 * A quorum of a set is a majority. If one half of the set has claimed the witness's object, that whole half
 * is a quorum, too. A member that doesn't know of the claim counts only majorities, which is always safe.
 */
import type { VoterSets } from "./configuration";
import { majorityOf, neededVoters } from "./majority";

/** The half of the voters that has claimed each witness object, by witness key. */
export type Claims<Id> = ReadonlyMap<string, readonly Id[]>;

export type VoteResult = "won" | "lost" | "pending";

/**
 * Returns the greatest value that a quorum has reached. If the values are match indexes, the result is the
 * index that may be committed. If they are acknowledged heartbeat rounds, it is the last confirmed round. It
 * takes O(n^2) for n voters, which is cheap for so few voters and avoids sorting.
 */
export function quorumValue<Id>(
  configuration: VoterSets<Id>,
  valueOf: (member: Id) => number,
  claims?: Claims<Id>,
): number {
  return Math.min(
    valueInSet(configuration.incoming, claimedHalf(configuration.incomingObject, claims), valueOf),
    valueInSet(configuration.outgoing, claimedHalf(configuration.outgoingObject, claims), valueOf),
  );
}

/**
 * Tallies an election. It returns "lost" as soon as the missing votes can't change the result.
 *
 * @param voteOf Returns a member's vote, or `undefined` if the member has not responded yet.
 */
export function voteResult<Id>(
  configuration: VoterSets<Id>,
  voteOf: (member: Id) => boolean | undefined,
  claims?: Claims<Id>,
): VoteResult {
  const incoming = voteInSet(
    configuration.incoming,
    claimedHalf(configuration.incomingObject, claims),
    voteOf,
  );
  const outgoing = voteInSet(
    configuration.outgoing,
    claimedHalf(configuration.outgoingObject, claims),
    voteOf,
  );
  if (incoming === "lost" || outgoing === "lost") return "lost";
  return incoming === "won" && outgoing === "won" ? "won" : "pending";
}

/**
 * Whether the members that `isIncluded` selects can commit an entry and elect a leader without any other
 * member.
 */
export function isQuorum<Id>(
  configuration: VoterSets<Id>,
  isIncluded: (member: Id) => boolean,
  claims?: Claims<Id>,
): boolean {
  return voteResult(configuration, isIncluded, claims) === "won";
}

/**
 * Whether the members that `isIncluded` selects are a quorum, or would be one if they got the witness claims
 * that they need.
 */
export function couldBeQuorum<Id>(
  configuration: VoterSets<Id>,
  isIncluded: (member: Id) => boolean,
): boolean {
  return (
    couldBeQuorumOfSet(configuration.incoming, configuration.incomingObject, isIncluded) &&
    couldBeQuorumOfSet(configuration.outgoing, configuration.outgoingObject, isIncluded)
  );
}

/**
 * Whether every possible quorum contains at least one member that `isIncluded` selects. This must hold in
 * each voter set, and for any half of the voters that might claim the witness.
 */
export function intersectsEveryQuorum<Id>(
  configuration: VoterSets<Id>,
  isIncluded: (member: Id) => boolean,
): boolean {
  const isExcluded = (member: Id): boolean => !isIncluded(member);
  const intersects = (voters: readonly Id[], witnessKey: string | undefined): boolean =>
    voters.length === 0 || !couldBeQuorumOfSet(voters, witnessKey, isExcluded);
  return (
    intersects(configuration.incoming, configuration.incomingObject) &&
    intersects(configuration.outgoing, configuration.outgoingObject)
  );
}

function couldBeQuorumOfSet<Id>(
  voters: readonly Id[],
  witnessKey: string | undefined,
  isIncluded: (member: Id) => boolean,
): boolean {
  const count = voters.filter((voter) => isIncluded(voter)).length;
  return voters.length === 0 || count >= neededVoters(voters.length, witnessKey !== undefined);
}

function claimedHalf<Id>(
  witnessKey: string | undefined,
  claims: Claims<Id> | undefined,
): readonly Id[] | undefined {
  return witnessKey === undefined ? undefined : claims?.get(witnessKey);
}

function valueInSet<Id>(
  voters: readonly Id[],
  claimingHalf: readonly Id[] | undefined,
  valueOf: (member: Id) => number,
): number {
  const byMajority = majorityValue(voters, valueOf);
  if (claimingHalf === undefined) return byMajority;
  return Math.max(
    byMajority,
    claimingHalf.reduce((least, member) => Math.min(least, valueOf(member)), Infinity),
  );
}

function voteInSet<Id>(
  voters: readonly Id[],
  claimingHalf: readonly Id[] | undefined,
  voteOf: (member: Id) => boolean | undefined,
): VoteResult {
  const byMajority = majorityVote(voters, voteOf);
  if (claimingHalf === undefined || byMajority === "won") return byMajority;
  const votes = claimingHalf.map((member) => voteOf(member));
  if (votes.includes(false)) return byMajority;
  return votes.includes(undefined) ? "pending" : "won";
}

function majorityValue<Id>(voters: readonly Id[], valueOf: (member: Id) => number): number {
  if (voters.length === 0) return Infinity;
  const majority = majorityOf(voters.length);
  let bestMajorityValue = -Infinity;
  const values = voters.map(valueOf);
  for (const value of values) {
    if (value <= bestMajorityValue) continue;
    let votersAtOrAbove = 0;
    for (const other of values) if (other >= value) votersAtOrAbove += 1;
    if (votersAtOrAbove >= majority) bestMajorityValue = value;
  }
  return bestMajorityValue;
}

function majorityVote<Id>(voters: readonly Id[], voteOf: (member: Id) => boolean | undefined): VoteResult {
  const majority = majorityOf(voters.length);
  let grantedCount = 0;
  let refusedCount = 0;
  for (const member of voters) {
    const vote = voteOf(member);
    if (vote === true) grantedCount += 1;
    else if (vote === false) refusedCount += 1;
  }
  if (voters.length === 0 || grantedCount >= majority) return "won";
  return voters.length - refusedCount < majority ? "lost" : "pending";
}
