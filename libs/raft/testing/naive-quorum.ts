import type { Configuration, MemberId } from "../src/types";

/** Counts majorities exactly as the definition says. Tests compare the core with it. */

/** True if `members` hold a majority in both halves of the configuration. */
export function isQuorum({ incoming, outgoing }: Configuration, members: readonly MemberId[]): boolean {
  return [incoming, outgoing].every(
    (half) => half.length === 0 || half.filter((id) => members.includes(id)).length * 2 > half.length,
  );
}

/**
 * True if every quorum of `a` shares a member with every quorum of `b`. Tries all sets of members, so use few members.
 */
export function quorumsMeet(a: Configuration, b: Configuration): boolean {
  const all = [...new Set([...a.incoming, ...a.outgoing, ...b.incoming, ...b.outgoing])];
  for (let set = 0; set < 2 ** all.length; set += 1) {
    const inside = all.filter((_, at) => (set >> at) & 1);
    const outside = all.filter((id) => !inside.includes(id));
    if (isQuorum(a, inside) && isQuorum(b, outside)) return false;
  }
  return true;
}
