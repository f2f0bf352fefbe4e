// What a confirmed plan stores in the data directory.
import { ANY_MARK, withLossConfirmed } from "@quorate/lineage";
import { hasVote, isStandby } from "@quorate/quorum";
import { urlsAfterRecovery } from "../addresses";
import type { InPlaceOrder } from "../record";
import { orderFor, type FoundData } from "../recovery";
import type { Choice, KeepPlan, NewClusterPlan } from "./plans";

/** @param at The time of the operator's confirmation. */
export function keepOrderFor({ lineage, otherSide }: KeepPlan, at: number): InPlaceOrder {
  return { lineage: withLossConfirmed(lineage, otherSide, at), isSource: false };
}

/**
 * @param clusterId The id of the new cluster.
 * @param at The time of the operator's confirmation.
 */
export function inPlaceOrderFor(plan: NewClusterPlan, clusterId: bigint, at: number): InPlaceOrder {
  const { chosen, revision, otherSide } = plan;
  const order = orderFor({
    clusterId,
    source: chosen.lineage,
    fork: { ...chosen.last, revision: chosen.committed?.revision ?? chosen.revision },
    others: replacedCopies(plan).map(({ lineage }) => ({
      clusterId: lineage.clusterId,
      mark: lineage.mark ?? ANY_MARK,
      ancestors: [],
    })),
    at,
    revision,
    isFailover: false,
    ...urlsOf(plan),
  });
  if (otherSide === undefined) return order;
  return { ...order, lineage: withLossConfirmed(order.lineage, otherSide, at) };
}

/**
 * Returns the copies whose clusters the new one replaces. Other quarantined data are of clusters that ended earlier, and a restore may have
 * brought such an id back on purpose.
 */
export function replacedCopies({ chosen, survey }: Choice): FoundData[] {
  return survey.copies.filter((copy) => copy === chosen || copy.quarantined === undefined);
}

/** Returns the peer URLs of the new cluster's member, and those of the former members, which it keeps calling. */
export function urlsOf({ survey, directory, member }: Choice): ReturnType<typeof urlsAfterRecovery> {
  const listed = survey.members.flatMap(({ peerUrls }) => peerUrls);
  return urlsAfterRecovery(directory.record.addresses, member.peerUrls, listed);
}

/** Returns the number of voters that the new cluster should get back. */
export function votersToRegain({ survey: { members }, member }: Choice): number {
  const voters = members.filter(hasVote).length;
  // The site of a standby votes afterwards, and it may be smaller.
  return isStandby(member) ? Math.min(voters, members.filter(isStandby).length) : voters;
}
