import { isMajority } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";

export type HashVerdict =
  /** All known hashes are equal. */
  | { readonly kind: "equal" }
  /** A majority of the voters has the same hash. The listed members have a different hash. */
  | { readonly kind: "minority"; readonly members: readonly MemberId[] }
  /** Hashes differ, and no majority is known to have the same hash. */
  | { readonly kind: "undecided" };

/**
 * Finds the members whose hash differs from the majority's hash. Only voters count for the majority. A member
 * whose hash is unknown counts neither as agreeing nor as differing.
 */
export function judgeHashes(voters: readonly MemberId[], hashes: ReadonlyMap<MemberId, number>): HashVerdict {
  if (new Set(hashes.values()).size <= 1) return { kind: "equal" };
  const voterCountByHash = new Map<number, number>();
  for (const voter of voters) {
    const hash = hashes.get(voter);
    if (hash !== undefined) voterCountByHash.set(hash, (voterCountByHash.get(hash) ?? 0) + 1);
  }
  const majorityHash = [...voterCountByHash].find(([, count]) => isMajority(count, voters.length))?.[0];
  if (majorityHash === undefined) return { kind: "undecided" };
  return {
    kind: "minority",
    members: [...hashes.keys()].filter((member) => hashes.get(member) !== majorityHash),
  };
}
