// Builds the recovery intents that a confirmed plan stores in the data directory.
import { ANY_MARK, withLossConfirmed } from "@quorate/lineage";
import { hasVote, isStandby } from "@quorate/quorum";
import { urlsAfterRecovery } from "../addresses";
import type { RecoveryIntent } from "../record";
import { createSourceIntent, type SurveyedCopy } from "../recovery";
import type { CopyChoice, KeepPlan, NewClusterPlan } from "./plans";

/**
 * Returns the intent that keeps the serving side of a split brain.
 *
 * @param confirmedAt The time of the operator's confirmation.
 */
export function createKeepIntent({ lineage, otherSide }: KeepPlan, confirmedAt: number): RecoveryIntent {
  return { lineage: withLossConfirmed(lineage, otherSide, confirmedAt), isSource: false };
}

/**
 * Returns the intent that continues the chosen copy's log as a new cluster.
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
  const intent = createSourceIntent({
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
  if (otherSide === undefined) return intent;
  return { ...intent, lineage: withLossConfirmed(intent.lineage, otherSide, confirmedAt) };
}

/**
 * Returns the copies whose clusters the new one replaces. Other quarantined data are of clusters that ended
 * earlier, and a restore may have brought such an id back on purpose.
 */
export function replacedCopies({ chosen, survey }: CopyChoice): SurveyedCopy[] {
  return survey.copies.filter((copy) => copy === chosen || copy.quarantined === undefined);
}

/**
 * Returns the peer URLs of the new cluster's member, and those of the former members, which it keeps dialing.
 */
export function recoveredMemberUrls({
  survey,
  directory,
  member,
}: CopyChoice): ReturnType<typeof urlsAfterRecovery> {
  const listed = survey.members.flatMap(({ peerUrls }) => peerUrls);
  return urlsAfterRecovery(directory.record.addresses, member.peerUrls, listed);
}

/** Returns the number of voters that the new cluster should get back. */
export function votersToRegain({ survey: { members }, member }: CopyChoice): number {
  const voters = members.filter(hasVote).length;
  // The site of a standby votes afterwards, and it may be smaller.
  return isStandby(member) ? Math.min(voters, members.filter(isStandby).length) : voters;
}
