import type { Configuration, MemberId } from "../types";

/**
 * The only code that counts members. A quorum needs a majority of *each* half of a configuration (thesis §4.3). Unless
 * the configuration is joint, the outgoing half is empty and always agrees.
 */

export type VoteResult = "won" | "lost" | "pending";

/**
 * Returns the greatest value that a quorum has reached. For match indexes, this is the index that may be committed;
 * for answered rounds, the round that is confirmed. O(n^2) for n voters, which are few, but without sorting.
 */
export function quorumValue(configuration: Configuration, valueOf: (member: MemberId) => number): number {
  return Math.min(
    majorityValue(configuration.incoming, valueOf),
    majorityValue(configuration.outgoing, valueOf),
  );
}

/**
 * Returns "lost" as soon as the missing votes can't change the result. @param voteOf `undefined` if the member has not
 * answered yet.
 */
export function voteResult(
  configuration: Configuration,
  voteOf: (member: MemberId) => boolean | undefined,
): VoteResult {
  const incoming = majorityVote(configuration.incoming, voteOf);
  const outgoing = majorityVote(configuration.outgoing, voteOf);
  if (incoming === "lost" || outgoing === "lost") return "lost";
  return incoming === "won" && outgoing === "won" ? "won" : "pending";
}

export function isVoter(configuration: Configuration, member: MemberId): boolean {
  return configuration.incoming.includes(member) || configuration.outgoing.includes(member);
}

/** Every member of `configuration` once, in the order of the lists. */
export function membersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.incoming, ...configuration.outgoing, ...configuration.learners])];
}

/** Every member with a vote, once. */
export function votersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.incoming, ...configuration.outgoing])];
}

function majorityValue(half: readonly MemberId[], valueOf: (member: MemberId) => number): number {
  if (half.length === 0) return Infinity;
  const majority = (half.length >> 1) + 1;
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

function majorityVote(
  half: readonly MemberId[],
  voteOf: (member: MemberId) => boolean | undefined,
): VoteResult {
  const majority = (half.length >> 1) + 1;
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
