import { hexId } from "@quorate/base";
import type { LineageFacts } from "@quorate/inspection";
import type { LeaderNotice } from "@quorate/wire";

/**
 * Summarizes the cluster's lineage (its identity and the clusters that it replaces) for the overview. The
 * summary names the cluster that this one was restored or recovered from.
 */
export function summarizeLineage(lineage: LeaderNotice["lineage"]): LineageFacts | undefined {
  if (lineage === undefined) return undefined;
  const { mark: clusterNonce, origin: restoreSource, restoredIndex, ancestors } = lineage;
  const [directPredecessor] = ancestors;
  const recoverySource = directPredecessor?.fork && {
    ...directPredecessor,
    rollbacks: undefined,
    revision: directPredecessor.fork.revision,
  };
  const sourceCluster = restoreSource ?? recoverySource;
  if (sourceCluster === undefined)
    return {
      mark: clusterNonce,
      hasUnknownSource: restoredIndex !== undefined || directPredecessor !== undefined,
    };
  const { clusterId, rollbacks, revision } = sourceCluster;
  return {
    mark: clusterNonce,
    source: { clusterId: hexId(clusterId), mark: sourceCluster.mark, rollbacks, revision },
  };
}
