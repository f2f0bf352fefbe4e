import type { RevisionTime } from "@quorate/inspection";
import type { ClusterInspection } from "../admin/cluster-inspection";
import { QuorateError } from "../errors";
import { withJson } from "../json";

/**
 * The timeout for reading the timestamps of revisions. It must be well above one second, which is how long a
 * gateway may wait for a member that hangs.
 */
const REVISION_TIMES_TIMEOUT_MS = 3000;

/**
 * Adds the time to each change, where it is known. A history is useful without times, so a failure to read
 * them is ignored.
 */
export async function withTimes<T extends { readonly revision: number; readonly time?: RevisionTime }>(
  changes: readonly T[],
  inspection: Pick<ClusterInspection, "revisionTimes">,
  signal: AbortSignal | undefined,
): Promise<readonly T[]> {
  const revisions = [...new Set(changes.map(({ revision }) => revision))];
  try {
    const times = await inspection.revisionTimes(revisions, { timeoutMs: REVISION_TIMES_TIMEOUT_MS, signal });
    return changes.map((change) => {
      const time = times.get(change.revision);
      return time === undefined ? change : withJson({ ...change, time });
    });
  } catch (error) {
    if (error instanceof QuorateError && signal?.aborted !== true) return changes;
    throw error;
  }
}
