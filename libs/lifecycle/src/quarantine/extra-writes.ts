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
 * Compares retired data with the cluster that would admit their member, and records the writes that this
 * cluster may lack. With three clusters, the member may have been retired for one of them and be admitted by
 * another.
 */
export function recordExtraWrites(
  { directory: { record }, responses }: StartInput,
  retirement: Retired,
): Step | undefined {
  const leader = findLeader(responses.notices ?? [], undefined);
  const admittingLineage = leader.kind === "leader" ? leader.notice.lineage : undefined;
  const own = lineageOf(record, retirement.clusterId);
  if (
    retirement.extraWrites !== undefined ||
    admittingLineage === undefined ||
    isSameCluster(admittingLineage, own)
  )
    return undefined;
  const isContained = (copy: Copy): boolean => compareWithCluster(copy, admittingLineage) === "behind";
  if (sourcesIfCancelled(record, own).some(isContained)) return undefined;
  const { ownData } = responses;
  if (ownData === undefined) return ask({ about: "ownData", fromIndex: undefined });
  if (ownData !== "unreadable" && isContained({ lineage: own, ...ownData })) return undefined;
  return write({ ...record, retirement: { ...retirement, extraWrites: describeExtraWrites(ownData) } });
}

/**
 * Returns the copies from which a cancelled recovery began. Its cluster has taken no write, so it has only
 * what they had.
 */
function sourcesIfCancelled({ cancellation }: MemberRecord, own: Lineage): Copy[] {
  if (cancellation.state !== "cancelled" || cancellation.recovery.clusterId !== own.clusterId) return [];
  return own.ancestors
    .filter((ancestor) => isSourceOf(own, ancestor))
    .flatMap(({ fork, ...source }) => (fork ? { lineage: { ...source, ancestors: [] }, last: fork } : []));
}
