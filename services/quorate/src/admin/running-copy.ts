import { hexId, parseHexId } from "@quorate/base";
import type { MemberStatus } from "@quorate/client";
import type { Overview } from "@quorate/inspection";
import type { Copy } from "@quorate/lineage";

/**
 * Returns the data of a running member, by its responses at a client address.
 *
 * @param overview etcd has none. `mayHaveMore` is then set, because the end of the log is unknown.
 */
export function runningCopy(
  { memberId, clusterId, term, raftIndex }: MemberStatus,
  overview: Overview | undefined,
): Copy & { readonly mayHaveMore: boolean } {
  const machine = overview?.members.find(({ id }) => id === hexId(memberId))?.state?.machine;
  const [own = { clusterId }, ...ancestors] = (machine?.histories ?? []).map((history) => ({
    ...history,
    clusterId: parseHexId(history.clusterId),
  }));
  return {
    lineage: { ...own, ancestors },
    // No entry of a member is newer than its term, so another copy never wins against one that may be fuller.
    last: machine?.lastEntry ?? { term, index: raftIndex },
    mayHaveMore: machine?.lastEntry === undefined,
    committed: { index: raftIndex },
  };
}
