import { isMajority } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";

export type HashVerdict =
  /** All known hashes are equal. */
  | { readonly kind: "equal" }
  /** A majority of the voters has one hash. These members have others. */
  | { readonly kind: "minority"; readonly members: readonly MemberId[] }
  /** Hashes differ, and no majority is known to have the same one. */
  | { readonly kind: "undecided" };

/**
 * Finds the members whose hash is wrong. Only voters count for the majority. A member without a known hash
 * counts for no side: it is unchecked, not equal.
 */
export function judgeHashes(voters: readonly MemberId[], hashes: ReadonlyMap<MemberId, number>): HashVerdict {
  if (new Set(hashes.values()).size <= 1) return { kind: "equal" };
  const votes = new Map<number, number>();
  for (const voter of voters) {
    const hash = hashes.get(voter);
    if (hash !== undefined) votes.set(hash, (votes.get(hash) ?? 0) + 1);
  }
  const majorityHash = [...votes].find(([, count]) => isMajority(count, voters.length))?.[0];
  if (majorityHash === undefined) return { kind: "undecided" };
  return {
    kind: "minority",
    members: [...hashes.keys()].filter((member) => hashes.get(member) !== majorityHash),
  };
}
