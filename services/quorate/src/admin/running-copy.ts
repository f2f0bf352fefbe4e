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
export function runningCopy(
  { memberId, clusterId, term, raftIndex }: MemberStatus,
  overview: Overview | undefined,
): Copy & { readonly mayHaveLongerLog: boolean } {
  const machine = overview?.members.find(({ id }) => id === hexId(memberId))?.state?.machine;
  const [currentIdentity = { clusterId }, ...ancestors] = (machine?.histories ?? []).map((history) => ({
    ...history,
    clusterId: parseHexId(history.clusterId),
  }));
  return {
    lineage: { ...currentIdentity, ancestors },
    // If the last log entry is unknown, assume the member's current term, which no entry can exceed. Then
    // another member's data are never preferred over data that may be more up to date.
    last: machine?.lastEntry ?? { term, index: raftIndex },
    mayHaveLongerLog: machine?.lastEntry === undefined,
    committed: { index: raftIndex },
  };
}
