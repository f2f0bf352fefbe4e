// Builds the recovery intents for a plan that the operator has confirmed. A recovery intent is the
// instruction, stored in the data directory, that a member then carries out.
import { ANY_MARK, withLossConfirmed } from "@quorate/lineage";
import { hasVote, isStandby } from "@quorate/quorum";
import { urlsAfterRecovery } from "../addresses";
import type { RecoveryIntent } from "../record";
import { createSourceIntent, type SurveyedCopy } from "../recovery";
import type { CopyChoice, KeepPlan, NewClusterPlan } from "./plans";

/**
 * Returns the recovery intent (the stored instruction) for `quorate recover --keep` on the side of a split
 * brain that still serves.
 *
 * @param confirmedAt The time of the operator's confirmation.
 */
export function createKeepIntent({ lineage, otherSide }: KeepPlan, confirmedAt: number): RecoveryIntent {
  return { lineage: withLossConfirmed(lineage, otherSide, confirmedAt), isSource: false };
}

/**
 * Returns the recovery intent (the stored instruction) that continues the chosen member's Raft log under a
 * new cluster id.
 *
 * @param clusterId The id of the new cluster.
 * @param confirmedAt The time of the operator's confirmation.
 */
export function createInPlaceIntent(
  plan: NewClusterPlan,
  clusterId: bigint,
  confirmedAt: number,
): RecoveryIntent {
  const { chosen, revision, otherSide } = plan;
  const recoveryIntent = createSourceIntent({
    clusterId,
    source: chosen.lineage,
    fork: { ...chosen.last, revision: chosen.committed?.revision ?? chosen.revision },
    others: replacedCopies(plan).map(({ lineage }) => ({
      clusterId: lineage.clusterId,
      mark: lineage.mark ?? ANY_MARK,
      ancestors: [],
    })),
    confirmedAt,
    revision,
    isFailover: false,
    ...recoveredMemberUrls(plan),
  });
  if (otherSide === undefined) return recoveryIntent;
  return { ...recoveryIntent, lineage: withLossConfirmed(recoveryIntent.lineage, otherSide, confirmedAt) };
}

/**
 * Returns the found copies whose clusters the new cluster replaces. Quarantined data are left out, unless
 * they are the chosen copy. Quarantined data belong to a cluster that has ended already. An operator may
 * since have restored a cluster with the same id on purpose, and that cluster must not be replaced.
 */
export function replacedCopies({ chosen, survey }: CopyChoice): SurveyedCopy[] {
  return survey.copies.filter((copy) => copy === chosen || copy.quarantined === undefined);
}

/**
 * Returns the peer URLs of the new cluster's only member, and the peer URLs of the former members. The new
 * cluster keeps dialing the former members.
 */
export function recoveredMemberUrls({
  survey,
  directory,
  member,
}: CopyChoice): ReturnType<typeof urlsAfterRecovery> {
  const listedUrls = survey.members.flatMap(({ peerUrls }) => peerUrls);
  return urlsAfterRecovery(directory.record.addresses, member.peerUrls, listedUrls);
}

/**
 * Returns the number of voters that the recovered cluster should have again once its members have rejoined.
 */
export function votersToRegain({ survey: { members }, member }: CopyChoice): number {
  const voterCount = members.filter(hasVote).length;
  // If the chosen member is a standby, the members of its site become the voters, and that site may have
  // fewer members.
  return isStandby(member) ? Math.min(voterCount, members.filter(isStandby).length) : voterCount;
}
