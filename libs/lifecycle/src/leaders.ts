import type { Notice } from "./facts";
import { isSameCluster, type ClusterIdentity } from "./lineage";

/** Whether a notice may come from a member of this cluster. Earlier builds don't name theirs. */
export function isOfCluster(
  { lineage }: Pick<Notice, "lineage">,
  clusterIdentity: ClusterIdentity | undefined,
): boolean {
  return lineage === undefined || clusterIdentity === undefined || isSameCluster(lineage, clusterIdentity);
}

/**
 * Returns the leader that a request must go to, or why there is none to ask.
 *
 * @param clusterIdentity The asker's own. `undefined`: it takes whatever cluster runs, if only one has a leader.
 */
export function leaderAmong(
  notices: readonly Notice[],
  clusterIdentity: ClusterIdentity | undefined,
): Notice | { readonly why: string; readonly hasTwo: boolean } {
  const own = notices.filter((notice) => isOfCluster(notice, clusterIdentity));
  const leaders = own.filter(({ sender, leader }) => sender === leader).sort((a, b) => b.term - a.term);
  const [newest] = leaders;
  if (newest === undefined) {
    const names = own.map(({ name }) => name).sort();
    const running =
      own.length === 0 ? "No member with data answers" : `Only ${names.join(", ")} can be heard`;
    const why = `this member sees no leader. ${running}. Healing needs a majority of the voters without this member, which a cluster of one or two never has. A witness can stand in for that majority, unless this member has served alone`;
    return { why, hasTwo: false };
  }
  const rival = leaders.find((leader) => !isOfCluster(leader, newest.lineage));
  if (rival === undefined) return newest;
  return { why: `TWO CLUSTERS of this name run, led by ${newest.name} and by ${rival.name}`, hasTwo: true };
}
