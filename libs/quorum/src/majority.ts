/**
 * Returns the size of a majority of so many voters. Any two majorities share a voter, and all of Raft's
 * safety rests on that.
 */
export function majorityOf(voters: number): number {
  return (voters >> 1) + 1;
}

/**
 * Returns the fewest voters that can serve. With an open witness any half is enough, which is the majority of
 * one voter less.
 */
export function neededVoters(voters: number, hasWitness: boolean): number {
  return majorityOf(voters - Number(hasWitness));
}

export function isMajority(count: number, voters: number): boolean {
  return count >= majorityOf(voters);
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

/** Whether the voters that `counts` selects are a majority of `voters`. An empty set has no majority. */
export function includesMajority<Voter>(
  voters: readonly Voter[],
  counts: (voter: Voter) => boolean,
): boolean {
  return isMajority(voters.filter((voter) => counts(voter)).length, voters.length);
}

/**
 * Returns how many of the voters that are `up` may fail before the majority is lost. If it is lost already,
 * the result is minus the number of missing voters.
 */
export function toleratedFailures(up: number, voters: number): number {
  return up - majorityOf(voters);
}
