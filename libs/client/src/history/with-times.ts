import type { RevisionTime } from "@quorate/inspection";
import type { ClusterInspection } from "../admin/cluster-inspection";
import { QuorateError } from "../errors";
import { withJson } from "../json";

/** A gateway waits a second for a member that hangs. */
const ANSWER_MS = 3000;

/** Adds the times that are known. A history is worth having without them, so a cluster that can't tell is no error. */
export async function withTimes<T extends { readonly revision: number; readonly time?: RevisionTime }>(
  changes: readonly T[],
  inspection: Pick<ClusterInspection, "revisionTimes">,
  signal: AbortSignal | undefined,
): Promise<readonly T[]> {
  const revisions = [...new Set(changes.map(({ revision }) => revision))];
  try {
    const times = await inspection.revisionTimes(revisions, { timeoutMs: ANSWER_MS, signal });
    return changes.map((change) => {
      const time = times.get(change.revision);
      return time === undefined ? change : withJson({ ...change, time });
    });
  } catch (error) {
    if (error instanceof QuorateError && signal?.aborted !== true) return changes;
    throw error;
  }
}
