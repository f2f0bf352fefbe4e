import { hexId, parseHexId } from "@quorate/base";
import type { MemberStatus } from "@quorate/client";
import type { Overview } from "@quorate/inspection";
import type { Copy } from "@quorate/lineage";

/**
 * Describes a running member's copy of the data, from its responses at a client address.
 *
 * @param overview etcd has none. `mayHaveLongerLog` is then set, because the end of the log is unknown.
 */
export function runningCopy(
  { memberId, clusterId, term, raftIndex }: MemberStatus,
  overview: Overview | undefined,
): Copy & { readonly mayHaveLongerLog: boolean } {
  const machine = overview?.members.find(({ id }) => id === hexId(memberId))?.state?.machine;
  const [current = { clusterId }, ...ancestors] = (machine?.histories ?? []).map((history) => ({
    ...history,
    clusterId: parseHexId(history.clusterId),
  }));
  return {
    lineage: { ...current, ancestors },
    // If the last entry is unknown, assume the member's current term, which no entry exceeds. So another copy
    // never wins against one that may be more up to date.
    last: machine?.lastEntry ?? { term, index: raftIndex },
    mayHaveLongerLog: machine?.lastEntry === undefined,
    committed: { index: raftIndex },
  };
}
