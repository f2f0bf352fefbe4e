/** Returns the fewest of so many voters that are a majority. Any two majorities share a voter, and all of Raft's safety rests on that. */
export function majorityOf(voters: number): number {
  return (voters >> 1) + 1;
}

/** Returns the fewest voters that can serve. With an open witness any half is enough, which is the majority of one voter less. */
export function neededVoters(voters: number, hasWitness: boolean): number {
  return majorityOf(voters - Number(hasWitness));
}

export function isMajority(count: number, voters: number): boolean {
  return count >= majorityOf(voters);
}

/** Whether `some` are exactly half of `voters`. A half shares a voter with every majority, but not with the other half. */
export function isHalf<Voter>(some: readonly Voter[], voters: readonly Voter[]): boolean {
  return (
    2 * some.length === voters.length && voters.filter((voter) => some.includes(voter)).length === some.length
  );
}

/** Whether those that count are a majority of `voters`. No voters have no majority. */
export function includesMajority<Voter>(
  voters: readonly Voter[],
  counts: (voter: Voter) => boolean,
): boolean {
  return isMajority(voters.filter((voter) => counts(voter)).length, voters.length);
}

/** Returns how many of the voters that are `up` may fail before the majority is lost. If it is lost already: minus the missing voters. */
export function spareVoters(up: number, voters: number): number {
  return up - majorityOf(voters);
}
