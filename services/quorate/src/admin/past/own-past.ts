/** Decides whether a backup is the running cluster's own past. */
import { historyOfCluster, type History, type Manifest, type RestorePlan } from "@quorate/backup";
import { parseHexId } from "@quorate/base";
import type { LineageFacts } from "@quorate/inspection";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";

/** A backup history, with the last revision up to which it is the running cluster's past. */
export interface OwnPast {
  readonly history: History<Manifest>;
  readonly revision: number;
}

/**
 * Returns the cluster's own backup history and those that it was restored from, the most recent first. For a
 * cluster without backups of its own, the list starts with its source.
 *
 * @param lineage `undefined` for etcd, which reports only the cluster id.
 */
export function findOwnPastHistories(
  histories: readonly History<Manifest>[],
  clusterId: bigint,
  lineage: LineageFacts | undefined,
): OwnPast[] {
  const ownHistory = historyOfCluster(histories, { clusterId, mark: lineage?.mark });
  const past: OwnPast[] = [];
  let next =
    ownHistory === undefined
      ? findSourceHistory(histories, lineage?.source)
      : { history: ownHistory, revision: Infinity };
  while (next !== undefined) {
    past.push(next);
    const { source } = next.history;
    next = source && { history: source.history, revision: Math.min(source.revision, next.revision) };
  }
  return past;
}

export function isInPast(past: readonly OwnPast[], { history, point }: RestorePlan): boolean {
  return past.some((entry) => entry.history === history && point.revision <= entry.revision);
}

function findSourceHistory(
  histories: readonly History<Manifest>[],
  source: LineageFacts["source"],
): OwnPast | undefined {
  if (source === undefined) return undefined;
  const cluster: ClusterIdentity = { clusterId: parseHexId(source.clusterId), mark: source.mark };
  const history =
    source.rollbacks === undefined
      ? historyOfCluster(histories, cluster)
      : histories.find(
          ({ lineage, branch }) => isSameCluster(lineage, cluster) && branch.rollbacks === source.rollbacks,
        );
  return history && { history, revision: source.revision };
}
