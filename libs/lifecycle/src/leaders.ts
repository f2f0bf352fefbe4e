import type { Notice } from "./facts";
import { isSameHistory, type History } from "./history";

/** Whether a notice may come from a member of this history. Earlier builds don't name theirs. */
export function isOfHistory({ lineage }: Pick<Notice, "lineage">, history: History | undefined): boolean {
  return lineage === undefined || history === undefined || isSameHistory(lineage, history);
}

/**
 * Returns the leader that a request must go to, or why there is none to ask.
 *
 * @param history The asker's own. `undefined`: it takes whatever cluster runs, if only one has a leader.
 */
export function leaderAmong(
  notices: readonly Notice[],
  history: History | undefined,
): Notice | { readonly why: string; readonly hasTwo: boolean } {
  const own = notices.filter((notice) => isOfHistory(notice, history));
  const leaders = own.filter(({ sender, leader }) => sender === leader).sort((a, b) => b.term - a.term);
  const [newest] = leaders;
  if (newest === undefined) {
    const names = own.map(({ name }) => name).sort();
    const running =
      own.length === 0 ? "No member with data answers" : `Only ${names.join(", ")} can be heard`;
    const why = `this member sees no leader. ${running}. Healing needs a majority of the voters without this member, which a cluster of one or two never has`;
    return { why, hasTwo: false };
  }
  const rival = leaders.find((leader) => !isOfHistory(leader, newest.lineage));
  if (rival === undefined) return newest;
  return { why: `TWO CLUSTERS of this name run, led by ${newest.name} and by ${rival.name}`, hasTwo: true };
}
