import { hexId } from "@quorate/base";
import type { LineageFacts } from "@quorate/inspection";
import type { LeaderNotice } from "@quorate/wire";

/**
 * Summarizes the cluster's lineage (its identity and the clusters that it replaces) for the overview. The
 * summary names the cluster that this one was restored or recovered from.
 */
export function summarizeLineage(lineage: LeaderNotice["lineage"]): LineageFacts | undefined {
  if (lineage === undefined) return undefined;
  const { mark, origin, restoredIndex, ancestors } = lineage;
  const [ancestor] = ancestors;
  const recoverySource = ancestor?.fork && {
    ...ancestor,
    rollbacks: undefined,
    revision: ancestor.fork.revision,
  };
  const source = origin ?? recoverySource;
  if (source === undefined)
    return { mark, hasUnknownSource: restoredIndex !== undefined || ancestor !== undefined };
  const { clusterId, rollbacks, revision } = source;
  return { mark, source: { clusterId: hexId(clusterId), mark: source.mark, rollbacks, revision } };
}
