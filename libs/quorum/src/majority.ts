/**
 * Returns the size of a majority of `voterCount` voters. Any two majorities share a voter, and all of Raft's
 * safety rests on that.
 */
export function majorityOf(voterCount: number): number {
  return (voterCount >> 1) + 1;
}

/**
 * Returns the minimum number of voters that the cluster needs to serve requests. With an unclaimed witness,
 * any half of the voters is enough, which equals the majority of a cluster with one voter less.
 */
export function neededVoters(voterCount: number, hasWitness: boolean): number {
  return majorityOf(voterCount - Number(hasWitness));
}

export function isMajority(count: number, voterCount: number): boolean {
  return count >= majorityOf(voterCount);
}

/**
 * Whether `subset` is exactly half of `voters`. A half shares a voter with every majority, but not with the
 * other half.
 */
export function isHalf<Voter>(subset: readonly Voter[], voters: readonly Voter[]): boolean {
  return (
    2 * subset.length === voters.length &&
    voters.filter((voter) => subset.includes(voter)).length === subset.length
  );
}

/** Whether the voters that `isIncluded` selects are a majority of `voters`. An empty set has no majority. */
export function includesMajority<Voter>(
  voters: readonly Voter[],
  isIncluded: (voter: Voter) => boolean,
): boolean {
  return isMajority(voters.filter((voter) => isIncluded(voter)).length, voters.length);
}

/**
 * Returns how many of the live voters may fail before the majority is lost. If the majority is lost already,
 * the result is minus the number of missing voters.
 */
export function toleratedFailures(liveCount: number, voterCount: number): number {
  return liveCount - majorityOf(voterCount);
}
