import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";
import type { PeerLeaderNotice } from "../inputs";

/** Why there is no leader to ask. */
export type NoLeader =
  | { readonly kind: "no-leader"; readonly reachable: readonly string[] }
  | { readonly kind: "two-leaders"; readonly names: readonly [string, string] };

/** Whether a notice may come from a member of this cluster. */
export function isOfCluster(
  { lineage }: Pick<PeerLeaderNotice, "lineage">,
  clusterIdentity: ClusterIdentity | undefined,
): boolean {
  return lineage === undefined || clusterIdentity === undefined || isSameCluster(lineage, clusterIdentity);
}

export function isFromLeader({ sender, leader }: PeerLeaderNotice): boolean {
  return sender === leader;
}

/**
 * Returns the notice of the leader that a request must go to.
 *
 * @param clusterIdentity The requester's cluster. If `undefined`, it takes whatever cluster runs, if only one
 *   has a leader.
 */
export function findLeader(
  notices: readonly PeerLeaderNotice[],
  clusterIdentity: ClusterIdentity | undefined,
): { readonly kind: "leader"; readonly notice: PeerLeaderNotice } | NoLeader {
  const ownNotices = notices.filter((notice) => isOfCluster(notice, clusterIdentity));
  const leaders = ownNotices.filter(isFromLeader).sort((a, b) => b.term - a.term);
  const [newest] = leaders;
  if (newest === undefined)
    return { kind: "no-leader", reachable: ownNotices.map(({ name }) => name).sort() };
  const other = leaders.find((leader) => !isOfCluster(leader, newest.lineage));
  return other === undefined
    ? { kind: "leader", notice: newest }
    : { kind: "two-leaders", names: [newest.name, other.name] };
}
