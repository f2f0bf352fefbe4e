import { hexId, parseHexId } from "@quorate/base";
import type { MemberStatus } from "@quorate/client";
import type { Overview } from "@quorate/inspection";
import type { Copy } from "@quorate/lineage";

/**
 * Describes how up to date a running member's data are, from the member's responses at its client address.
 *
 * @param overview `undefined` for etcd. `mayHaveLongerLog` is then set, because the end of the log is
 *   unknown.
 */
export function describeRunningCopy(
  { memberId, clusterId, term, raftIndex }: MemberStatus,
  overview: Overview | undefined,
): Copy & { readonly mayHaveLongerLog: boolean } {
  const reportedState = overview?.members.find(({ id }) => id === hexId(memberId))?.state?.machine;
  const [currentIdentity = { clusterId }, ...ancestors] = (reportedState?.histories ?? []).map((history) => ({
    ...history,
    clusterId: parseHexId(history.clusterId),
  }));
  return {
    lineage: { ...currentIdentity, ancestors },
    // If the last log entry is unknown, assume that it has the member's current term, the highest that it can
    // have. Erring on the high side ensures that older data are never preferred over this member's data.
    last: reportedState?.lastEntry ?? { term, index: raftIndex },
    mayHaveLongerLog: reportedState?.lastEntry === undefined,
    committed: { index: raftIndex },
  };
}
