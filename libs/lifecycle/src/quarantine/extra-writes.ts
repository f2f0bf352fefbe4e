import { compareWithCluster, isSameCluster, isSourceOf, type Copy, type Lineage } from "@quorate/lineage";
import type { QueryResponses, StartInput } from "../inputs";
import { findLeader } from "../observations";
import { lineageOf, type ExtraWrites, type MemberRecord, type Retired } from "../record";
import { ask, write, type Step } from "../step";

/** Returns the range of revisions from `fromRevision` to the last revision in the member's data. */
export function describeExtraWrites(data: QueryResponses["ownData"], fromRevision?: number): ExtraWrites {
  return data === "unreadable" ? {} : { fromRevision, toRevision: data.revision };
}

/**
 * Checks whether this member's retired data (intact, but barred from voting) have writes that are missing in
 * the cluster that the member is about to join. If they may have, returns the step that records those writes.
 * The check is needed because the member may join a different cluster than the one that caused its data to be
 * retired.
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
 * started. The member has no other writes, because a recovery is cancelled only if its cluster has taken
 * none.
 */
function sourcesIfCancelled({ cancellation }: MemberRecord, ownLineage: Lineage): Copy[] {
  if (cancellation.state !== "cancelled" || cancellation.recovery.clusterId !== ownLineage.clusterId)
    return [];
  return ownLineage.ancestors
    .filter((ancestor) => isSourceOf(ownLineage, ancestor))
    .flatMap(({ fork, ...source }) => (fork ? { lineage: { ...source, ancestors: [] }, last: fork } : []));
}
