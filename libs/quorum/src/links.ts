import { neededVoters } from "./majority";

/**
 * Returns the fault tolerance, like {@link faultTolerance}, for a network in which some pairs of voters can't
 * talk. A leader needs a majority that it reaches itself.
 *
 * After the loss of k voters, one of the k + 1 best connected ones is left, and it reaches at most k fewer
 * than before. The result is the largest k for which that is still a majority. So it never promises too much,
 * and it is exact if all pairs can talk.
 *
 * @param up The voters that work.
 * @param voters The number of all voters, including those that are down.
 * @param witness `isHalfUp` is true if a half has claimed the witness, and is up. That half needs no other
 *   voter.
 */
export function faultToleranceOverLinks<Voter>(
  up: readonly Voter[],
  voters: number,
  canTalk: (one: Voter, other: Voter) => boolean,
  witness = { isOpen: false, isHalfUp: false },
): number {
  const needed = neededVoters(voters, witness.isOpen);
  const margins = up
    .map((voter) => up.filter((other) => other === voter || canTalk(voter, other)).length - needed)
    .sort((one, other) => other - one);
  const [best = -needed] = margins;
  if (best < 0) return witness.isHalfUp ? 0 : best;
  return margins.findLastIndex((margin, lost) => margin >= lost);
}
