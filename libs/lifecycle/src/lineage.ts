/**
 * Tells a cluster from all others, also from those with the same name and data. Founding, takeover, restore, `--force-new-cluster` and
 * `quorate recover` each make a new identity.
 */
export interface ClusterIdentity {
  readonly clusterId: bigint;
  /**
   * Tells apart two clusters with the same cluster id, which flags and etcd's restore can repeat. It has 32 bits, and is never 0.
   * `undefined`: an earlier build began the cluster, or its cluster id is random. Then the cluster id alone counts.
   */
  readonly mark?: number | undefined;
}

/** A position in a Raft log. Terms count only within one cluster, because a restore begins them anew. */
export interface LogEnd {
  readonly term: number;
  readonly index: number;
}

/** The end of the copy from which a new cluster was made. */
export interface Fork extends LogEnd {
  /** The newest revision that this copy knew to be committed. */
  readonly revision: number;
}

/** A cluster that `quorate recover` or a failover has replaced. */
export interface Ancestor extends ClusterIdentity {
  /** `undefined`: an earlier build did the recovery, or the new cluster was made from another ancestor. */
  readonly fork?: Fork | undefined;
  /** The time of the recovery, in milliseconds since 1970. `undefined`: an earlier build did it. */
  readonly replacedAt?: number | undefined;
  /** A failover has replaced it. Its members then stop serving when they hear of that, even if they have a leader. */
  readonly isFailover?: boolean | undefined;
}

/** A cluster with those that it replaces. */
export interface Lineage extends ClusterIdentity {
  /** The newest comes first. */
  readonly ancestors: readonly Ancestor[];
}

/** The mark of an ancestor of which only the id was known, as from a backup of an earlier build. It matches every mark. */
export const ANY_MARK = 0xffff_ffff;

/** A lineage names no more ancestors than this. Members of older ones are reported as another cluster. */
export const ANCESTORS_MAX = 4;

export function isSameCluster(one: ClusterIdentity, other: ClusterIdentity): boolean {
  return (
    one.clusterId === other.clusterId &&
    (one.mark === undefined || other.mark === undefined || one.mark === other.mark)
  );
}

/**
 * Returns the entry by which `successor` replaces `clusterIdentity`, if it does.
 *
 * A cluster with a mark needs an ancestor with that mark. An ancestor without one may be an older cluster with the same id, and a member
 * that gave way to its successor would drop data that were restored on purpose.
 */
export function ancestorIn(
  successor: Pick<Lineage, "ancestors">,
  clusterIdentity: ClusterIdentity,
): Ancestor | undefined {
  const found = successor.ancestors.find(
    ({ clusterId, mark }) =>
      clusterId === clusterIdentity.clusterId &&
      (clusterIdentity.mark === undefined || mark === clusterIdentity.mark || mark === ANY_MARK),
  );
  // The backup may be of another cluster with this id, so its end says nothing about this one.
  return found?.mark === ANY_MARK && clusterIdentity.mark !== undefined
    ? { ...found, fork: undefined }
    : found;
}

/** Whether a failover has replaced `clusterIdentity`, and `successor` comes from that. */
export function hasFailedOverFrom(
  successor: Pick<Lineage, "ancestors"> | undefined,
  clusterIdentity: ClusterIdentity | undefined,
): boolean {
  return (
    successor !== undefined &&
    clusterIdentity !== undefined &&
    ancestorIn(successor, clusterIdentity)?.isFailover === true
  );
}
