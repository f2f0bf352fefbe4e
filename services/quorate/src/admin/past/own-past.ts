/** Decides whether a backup is an earlier state of the running cluster. */
import { historyOfCluster, type History, type Manifest, type RestorePlan } from "@quorate/backup";
import { parseHexId } from "@quorate/base";
import type { LineageFacts } from "@quorate/inspection";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";

/**
 * A backup history (the backups of one cluster), and the last revision that the running cluster shares with
 * that history.
 */
export interface OwnPast {
  readonly history: History<Manifest>;
  readonly revision: number;
}

/**
 * Returns the running cluster's own backup history, followed by the histories of the clusters that it was
 * restored from, the most recent first. If the cluster has no backups of its own, the list starts with the
 * history that it was restored from.
 *
 * @param lineage The cluster's identity and origin. `undefined` for etcd, which reports only the cluster id.
 */
export function findOwnPastHistories(
  histories: readonly History<Manifest>[],
  clusterId: bigint,
  lineage: LineageFacts | undefined,
): OwnPast[] {
  const ownHistory = historyOfCluster(histories, { clusterId, mark: lineage?.mark });
  const pastHistories: OwnPast[] = [];
  let nextHistory =
    ownHistory === undefined
      ? findSourceHistory(histories, lineage?.source)
      : { history: ownHistory, revision: Infinity };
  while (nextHistory !== undefined) {
    pastHistories.push(nextHistory);
    const { source } = nextHistory.history;
    nextHistory = source && {
      history: source.history,
      revision: Math.min(source.revision, nextHistory.revision),
    };
  }
  return pastHistories;
}

/**
 * Returns true if a restore point is an earlier state of the running cluster, which means that it lies within
 * one of `pastHistories`.
 */
export function isOwnPastState(pastHistories: readonly OwnPast[], { history, point }: RestorePlan): boolean {
  return pastHistories.some(
    (pastHistory) => pastHistory.history === history && point.revision <= pastHistory.revision,
  );
}

function findSourceHistory(
  histories: readonly History<Manifest>[],
  source: LineageFacts["source"],
): OwnPast | undefined {
  if (source === undefined) return undefined;
  const sourceCluster: ClusterIdentity = { clusterId: parseHexId(source.clusterId), mark: source.mark };
  const history =
    source.rollbacks === undefined
      ? historyOfCluster(histories, sourceCluster)
      : histories.find(
          ({ lineage, branch }) =>
            isSameCluster(lineage, sourceCluster) && branch.rollbacks === source.rollbacks,
        );
  return history && { history, revision: source.revision };
}
