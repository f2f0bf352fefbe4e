import { compareWithCluster, isSameCluster, isSourceOf, type Copy, type Lineage } from "@quorate/lineage";
import type { Answers, Facts } from "../facts";
import { findLeader } from "../observations";
import { lineageOf, type ExtraWrites, type MemberRecord, type Retired } from "../record";
import { ask, write, type Step } from "../step";

/** Describes the writes from `fromRevision` to the end of the data. */
export function extraWritesIn(data: Answers["ownData"], fromRevision?: number): ExtraWrites {
  return data === "unreadable" ? {} : { fromRevision, toRevision: data.revision };
}

/**
 * Compares retired data with the cluster that would admit their member, and notes the writes that this cluster may lack. With three
 * clusters, the member may have been retired for one of them and be admitted by another.
 */
export function noteExtraWrites({ folder: { record }, heard }: Facts, retirement: Retired): Step | undefined {
  const leader = findLeader(heard.notices ?? [], undefined);
  const admitting = leader.kind === "leader" ? leader.notice.lineage : undefined;
  const own = lineageOf(record, retirement.clusterId);
  if (retirement.extraWrites !== undefined || admitting === undefined || isSameCluster(admitting, own))
    return undefined;
  const isContained = (copy: Copy): boolean => compareWithCluster(copy, admitting) === "behind";
  if (sourcesIfCancelled(record, own).some(isContained)) return undefined;
  const { ownData } = heard;
  if (ownData === undefined) return ask({ about: "ownData", fromIndex: undefined });
  if (ownData !== "unreadable" && isContained({ lineage: own, ...ownData })) return undefined;
  return write({ ...record, retirement: { ...retirement, extraWrites: extraWritesIn(ownData) } });
}

/** A cancelled recovery has taken no write, so it has only what it began with. */
function sourcesIfCancelled({ cancellation }: MemberRecord, own: Lineage): Copy[] {
  if (cancellation.state !== "cancelled" || cancellation.recovery.clusterId !== own.clusterId) return [];
  return own.ancestors
    .filter((ancestor) => isSourceOf(own, ancestor))
    .flatMap(({ fork, ...source }) => (fork ? { lineage: { ...source, ancestors: [] }, last: fork } : []));
}
