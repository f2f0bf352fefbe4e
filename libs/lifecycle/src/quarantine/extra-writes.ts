import { compareWithCluster, isSameCluster, isSourceOf, type Copy, type Lineage } from "@quorate/lineage";
import type { QueryResponses, StartInput } from "../inputs";
import { findLeader } from "../observations";
import { lineageOf, type ExtraWrites, type MemberRecord, type Retired } from "../record";
import { ask, write, type Step } from "../step";

/** Describes the writes from `fromRevision` to the end of the data. */
export function describeExtraWrites(data: QueryResponses["ownData"], fromRevision?: number): ExtraWrites {
  return data === "unreadable" ? {} : { fromRevision, toRevision: data.revision };
}

/**
 * Checks whether this member's retired data (intact, but barred from voting) have writes that the cluster it
 * is about to join may lack. If so, returns the step that records these writes. The check is needed when
 * three clusters are involved: the data may have been retired because of one cluster, while the member now
 * joins another.
 */
export function recordExtraWrites(
  { directory: { record }, responses }: StartInput,
  retirement: Retired,
): Step | undefined {
  const leaderLookup = findLeader(responses.notices ?? [], undefined);
  const joinedClusterLineage = leaderLookup.kind === "leader" ? leaderLookup.notice.lineage : undefined;
  const ownLineage = lineageOf(record, retirement.clusterId);
  if (
    retirement.extraWrites !== undefined ||
    joinedClusterLineage === undefined ||
    isSameCluster(joinedClusterLineage, ownLineage)
  )
    return undefined;
  const isContainedInJoinedCluster = (copy: Copy): boolean =>
    compareWithCluster(copy, joinedClusterLineage) === "behind";
  if (sourcesIfCancelled(record, ownLineage).some(isContainedInJoinedCluster)) return undefined;
  const { ownData } = responses;
  if (ownData === undefined) return ask({ about: "ownData", fromIndex: undefined });
  if (ownData !== "unreadable" && isContainedInJoinedCluster({ lineage: ownLineage, ...ownData }))
    return undefined;
  return write({ ...record, retirement: { ...retirement, extraWrites: describeExtraWrites(ownData) } });
}

/**
 * If the recovery that created this member's cluster was cancelled, returns the data from which that recovery
 * started. A cancelled recovery's cluster has taken no write, so the member has nothing beyond those data.
 */
function sourcesIfCancelled({ cancellation }: MemberRecord, ownLineage: Lineage): Copy[] {
  if (cancellation.state !== "cancelled" || cancellation.recovery.clusterId !== ownLineage.clusterId)
    return [];
  return ownLineage.ancestors
    .filter((ancestor) => isSourceOf(ownLineage, ancestor))
    .flatMap(({ fork, ...source }) => (fork ? { lineage: { ...source, ancestors: [] }, last: fork } : []));
}
