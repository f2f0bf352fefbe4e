import type { Claims } from "@quorate/quorum";
import type { Configuration, MemberId } from "../src/types";

/** Counts majorities exactly as the definition says. Tests compare the core with it. */

/** True if `members` hold a majority, or the claimed half, of both sets of the configuration. */
export function isQuorum(
  configuration: Configuration,
  members: readonly MemberId[],
  claims?: Claims<MemberId>,
): boolean {
  const isPresent = (id: MemberId): boolean => members.includes(id);
  const decides = (voters: readonly MemberId[], witnessKey = ""): boolean =>
    voters.length === 0 ||
    voters.filter(isPresent).length * 2 > voters.length ||
    claims?.get(witnessKey)?.every(isPresent) === true;
  const { incoming, incomingObject, outgoing, outgoingObject } = configuration;
  return decides(incoming, incomingObject) && decides(outgoing, outgoingObject);
}

/**
 * True if every quorum of `a` shares a member with every quorum of `b`. Tries all sets of members, so use few
 * members.
 */
export function quorumsIntersect(a: Configuration, b: Configuration, claims?: Claims<MemberId>): boolean {
  const all = [...new Set([...a.incoming, ...a.outgoing, ...b.incoming, ...b.outgoing])];
  for (let set = 0; set < 2 ** all.length; set += 1) {
    const inside = all.filter((_, bit) => (set >> bit) & 1);
    const outside = all.filter((id) => !inside.includes(id));
    if (isQuorum(a, inside, claims) && isQuorum(b, outside, claims)) return false;
  }
  return true;
}
