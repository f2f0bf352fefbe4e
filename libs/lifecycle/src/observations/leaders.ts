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
 * Finds the leader to which a request must go, and returns its leader notice, or the reason why there is no
 * single leader.
 *
 * @param clusterIdentity The requester's cluster. If `undefined`, any cluster will do, provided that only one
 *   cluster has a leader.
 */
export function findLeader(
  notices: readonly PeerLeaderNotice[],
  clusterIdentity: ClusterIdentity | undefined,
): { readonly kind: "leader"; readonly notice: PeerLeaderNotice } | NoLeader {
  const ownClusterNotices = notices.filter((notice) => isOfCluster(notice, clusterIdentity));
  const noticesFromLeaders = ownClusterNotices.filter(isFromLeader).sort((a, b) => b.term - a.term);
  const [newestLeader] = noticesFromLeaders;
  if (newestLeader === undefined)
    return { kind: "no-leader", reachable: ownClusterNotices.map(({ name }) => name).sort() };
  const otherClusterLeader = noticesFromLeaders.find((leader) => !isOfCluster(leader, newestLeader.lineage));
  return otherClusterLeader === undefined
    ? { kind: "leader", notice: newestLeader }
    : { kind: "two-leaders", names: [newestLeader.name, otherClusterLeader.name] };
}
