/**
 * Says whether some members can decide for their cluster. A quorum needs a majority of *each* half of a configuration (thesis §4.3).
 * Unless the configuration is joint, the outgoing half is empty and always agrees.
 */
import type { VoterSets } from "./configuration";
import { majorityOf } from "./majority";

export type VoteResult = "won" | "lost" | "pending";

/**
 * Returns the greatest value that a quorum has reached. For match indexes, this is the index that may be committed;
 * for answered rounds, the round that is confirmed. O(n^2) for n voters, which are few, but without sorting.
 */
export function quorumValue<Id>(configuration: VoterSets<Id>, valueOf: (member: Id) => number): number {
  return Math.min(
    majorityValue(configuration.incoming, valueOf),
    majorityValue(configuration.outgoing, valueOf),
  );
}

/**
 * Returns "lost" as soon as the missing votes can't change the result. @param voteOf `undefined` if the member has not
 * answered yet.
 */
export function voteResult<Id>(
  configuration: VoterSets<Id>,
  voteOf: (member: Id) => boolean | undefined,
): VoteResult {
  const incoming = majorityVote(configuration.incoming, voteOf);
  const outgoing = majorityVote(configuration.outgoing, voteOf);
  if (incoming === "lost" || outgoing === "lost") return "lost";
  return incoming === "won" && outgoing === "won" ? "won" : "pending";
}

/** Whether the members that count can commit an entry and elect a leader without any other. */
export function isQuorum<Id>(configuration: VoterSets<Id>, counts: (member: Id) => boolean): boolean {
  return voteResult(configuration, counts) === "won";
}

function majorityValue<Id>(half: readonly Id[], valueOf: (member: Id) => number): number {
  if (half.length === 0) return Infinity;
  const majority = majorityOf(half.length);
  let best = -Infinity;
  const values = half.map(valueOf);
  for (const value of values) {
    if (value <= best) continue;
    let reached = 0;
    for (const other of values) if (other >= value) reached += 1;
    if (reached >= majority) best = value;
  }
  return best;
}

function majorityVote<Id>(half: readonly Id[], voteOf: (member: Id) => boolean | undefined): VoteResult {
  const majority = majorityOf(half.length);
  let granted = 0;
  let refused = 0;
  for (const member of half) {
    const vote = voteOf(member);
    if (vote === true) granted += 1;
    else if (vote === false) refused += 1;
  }
  if (half.length === 0 || granted >= majority) return "won";
  return half.length - refused < majority ? "lost" : "pending";
}
