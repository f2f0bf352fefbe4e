import type { MemberId } from "@quorate/raft";
import type { ClusterMember, Membership } from "../membership/membership";

/**
 * Describes the new cluster that is bootstrapped from a restored state. All members of the new cluster must
 * use the same description.
 */
export interface RestoreBootstrap {
  readonly clusterId: bigint;
  readonly members: readonly ClusterMember[];
  /**
   * The first effect hash, 32 bits. It is a digest of the restored data and the restore options. So members
   * that were restored from different data notice it, because their effect hashes differ.
   */
  readonly seed: number;
  /** Added to the revision. Everything before the new revision is compacted. 0: no change. */
  readonly bumpRevision: number;
  /**
   * If set, the first leader skips ahead to a revision that is derived from the clock and is above this
   * value. See `Membership`.
   */
  readonly jumpAbove?: number | undefined;
}

/**
 * Returns the membership of the new cluster. All members vote. Former members count as removed, so they never
 * come back under their ids, and unfinished changes are dropped.
 */
export function bootstrapMembership(
  formerMembership: Membership,
  { clusterId, members, jumpAbove }: RestoreBootstrap,
): Membership {
  const sortedMembers = members.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  const ids = new Set(members.map(({ id }) => id));
  const formerIds = new Set<MemberId>([
    ...formerMembership.removed,
    ...formerMembership.members.map(({ id }) => id),
  ]);
  return {
    isBootstrapped: true,
    clusterId,
    clusterVersion: formerMembership.clusterVersion,
    members: sortedMembers,
    removed: [...formerIds].filter((id) => !ids.has(id)).sort((a, b) => (a < b ? -1 : 1)),
    configuration: { incoming: sortedMembers.map(({ id }) => id), outgoing: [], learners: [] },
    changes: [],
    ...(jumpAbove !== undefined && { jumpAbove }),
  };
}
