import { neededVoters } from "./majority";

/**
 * Returns the fault tolerance, like {@link faultTolerance}, for a network in which some pairs of voters can't
 * talk. A leader needs a majority that it reaches itself.
 *
 * After the loss of k voters, one of the k + 1 best-connected voters is left. It reaches at most k voters
 * fewer than before. The result is the largest k for which that is still a majority. So it never promises too
 * much, and it is exact if all pairs can talk.
 *
 * @param liveVoters The voters that work.
 * @param voterCount The number of all voters, including those that are down.
 * @param witness `isHalfUp` is true if one half of the voters has claimed the witness, and is up. That half
 *   needs no other voter.
 */
export function faultToleranceOverLinks<Voter>(
  liveVoters: readonly Voter[],
  voterCount: number,
  canTalk: (voter: Voter, other: Voter) => boolean,
  witness = { isOpen: false, isHalfUp: false },
): number {
  const votersNeeded = neededVoters(voterCount, witness.isOpen);
  const spareVoterCounts = liveVoters
    .map(
      (voter) => liveVoters.filter((other) => other === voter || canTalk(voter, other)).length - votersNeeded,
    )
    .sort((left, right) => right - left);
  const [mostSpareVoters = -votersNeeded] = spareVoterCounts;
  if (mostSpareVoters < 0) return witness.isHalfUp ? 0 : mostSpareVoters;
  return spareVoterCounts.findLastIndex((spareVoters, lostVoters) => spareVoters >= lostVoters);
}
