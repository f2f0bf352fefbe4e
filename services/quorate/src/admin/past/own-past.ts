/** Decides whether a backup is the running cluster's own past. */
import { historyOfCluster, type History, type Manifest, type RestorePlan } from "@quorate/backup";
import { parseHexId } from "@quorate/base";
import type { LineageFacts } from "@quorate/inspection";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";

/** A history, as far as it is the cluster's past. */
export interface OwnPast {
  readonly history: History<Manifest>;
  readonly revision: number;
}

/**
 * Returns the cluster's own history and its sources, the nearest first. A cluster without backups of its own begins with its source.
 *
 * @param facts `undefined` at etcd, which tells only the cluster id.
 */
export function ownPastIn(
  histories: readonly History<Manifest>[],
  clusterId: bigint,
  facts: LineageFacts | undefined,
): OwnPast[] {
  const own = historyOfCluster(histories, { clusterId, mark: facts?.mark });
  const past: OwnPast[] = [];
  let next = own === undefined ? sourceIn(histories, facts?.source) : { history: own, revision: Infinity };
  while (next !== undefined) {
    past.push(next);
    const { source } = next.history;
    next = source && { history: source.history, revision: Math.min(source.revision, next.revision) };
  }
  return past;
}

export function isInPast(past: readonly OwnPast[], { history, point }: RestorePlan): boolean {
  return past.some((one) => one.history === history && point.revision <= one.revision);
}

function sourceIn(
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
