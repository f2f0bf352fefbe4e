// Identifies a cluster, and records which clusters it has replaced. The terms:
//
// - identity: a cluster id, plus a nonce called its mark if the id alone may not be unique.
// - successor, ancestor: a cluster that `quorate recover` or a failover has created, and a cluster that it
//   replaces.
// - source: the ancestor whose data the successor began with.
// - fork: the last log entry that the successor has from that ancestor.
// - origin: the state that a restore or `--force-new-cluster` began with. That replaces nothing, because the
//   original may still run.
// - lineage: a cluster's identity, with its ancestors and its origin.

/**
 * The identity of a cluster, which distinguishes the cluster from all others, even from clusters with the
 * same name and data. A bootstrap, a takeover from etcd, a restore, `--force-new-cluster` and
 * `quorate recover` each create a new identity.
 */
export interface ClusterIdentity {
  readonly clusterId: bigint;
  /**
   * A nonce that distinguishes two clusters with the same cluster id. Ids can repeat because they may be
   * derived from flags or from etcd's restore. The nonce has 32 bits, and is never 0. `undefined` if the
   * cluster has no nonce, for example because its id is random. Then only the cluster id is compared.
   */
  readonly mark?: number | undefined;
}

/**
 * A position in a Raft log. Terms are comparable only within one cluster, because a restore restarts them.
 */
export interface LogEnd {
  readonly term: number;
  readonly index: number;
}

/**
 * The point at which a recovered cluster branches off the cluster that it replaces: the last log entry of the
 * replica from which the recovered cluster was made.
 */
export interface Fork extends LogEnd {
  /** The newest revision that the replica knew to be committed. */
  readonly revision: number;
}

/** A cluster that `quorate recover` or a failover has replaced. */
export interface Ancestor extends ClusterIdentity {
  /**
   * The last log entry that the replacing cluster has inherited from this replaced cluster. `undefined` if
   * that entry was not recorded, or if the replacing cluster took its data from another cluster.
   */
  readonly fork?: Fork | undefined;
  /**
   * The time up to which the operator has accepted the loss of this cluster's writes, in milliseconds since 1970.
   * This is the time of the recovery, unless `quorate recover --keep` has set a later time. `undefined` if
   * the time was not recorded.
   */
  readonly replacedAt?: number | undefined;
  /**
   * Set if `quorate site failover` has replaced this cluster. This cluster's voters at other sites then
   * rejoin the new cluster as standby members.
   */
  readonly isFailover?: boolean | undefined;
  /**
   * Set if the replacing cluster continues this cluster's Raft log. After a failover the log is continued
   * even without this flag, so check with {@link continuesLog}.
   */
  readonly isInPlace?: boolean | undefined;
  /**
   * The revision at which the replacing cluster began. If that cluster has replaced several clusters, only
   * the one whose data it started with has this field.
   */
  readonly nextRevision?: number | undefined;
}

/**
 * Identifies a recovery: by the cluster that it created, and by the time at which the operator confirmed it.
 * A later `quorate recover --keep` confirms the same cluster again, and so yields a new `RecoveryId`.
 */
export interface RecoveryId {
  /** The id of the cluster that the recovery created. */
  readonly clusterId: bigint;
  /**
   * When the operator confirmed the recovery, in milliseconds since 1970. See {@link recoveryConfirmedAt}.
   */
  readonly orderedAt: number;
}

/**
 * The cluster and the state from which a restore or `--force-new-cluster` has created a new cluster. Unlike a
 * cluster that a recovery has replaced, this original cluster may still be running.
 */
export interface Origin extends ClusterIdentity {
  /** The last log index of the state that the new cluster began with. */
  readonly index: number;
  readonly revision: number;
  /**
   * Which branch of the original cluster's backups was restored. Each rollback of a cluster starts a new
   * branch, so a branch is identified by the number of rollbacks before it (see `Branch` in libs/backup).
   * `undefined` means the latest branch.
   */
  readonly rollbacks?: number | undefined;
  /**
   * Set if the new cluster's revision was raised to a value derived from the wall clock. The new cluster then
   * reuses none of the revision numbers that the original cluster assigned later.
   */
  readonly hasJumped?: boolean | undefined;
}

/** A cluster's identity, with the clusters that it has replaced. */
export interface Lineage extends ClusterIdentity {
  /**
   * The clusters that this cluster has replaced. This cluster began with the data of the first cluster in the
   * list (the source).
   */
  readonly ancestors: readonly Ancestor[];
  /**
   * The recoveries that were meant to replace this cluster, but are void. A recovery becomes void if this
   * cluster accepts writes after the operator has confirmed that recovery.
   */
  readonly outlived?: readonly RecoveryId[] | undefined;
  /**
   * The last log index of the backup or replica that this cluster began with. Set only after a restore or
   * `--force-new-cluster` from data that may lack writes.
   */
  readonly restoredIndex?: number | undefined;
  /**
   * The cluster and state that this cluster was restored from. Only the backup code uses this field, to
   * distinguish this cluster's earlier backups from the backups of unrelated clusters.
   */
  readonly origin?: Origin | undefined;
}

/**
 * A wildcard that matches every `mark` (the nonce in a cluster's identity). It stands in for the unknown
 * nonce of a replaced cluster, for example if that cluster is known only from a backup without a nonce.
 */
export const ANY_MARK = 0xffff_ffff;

/**
 * The maximum number of replaced clusters that a cluster's lineage lists. Members of older replaced clusters
 * are reported as belonging to an unrelated cluster.
 */
export const ANCESTORS_MAX = 4;

export function isSameCluster(a: ClusterIdentity, b: ClusterIdentity): boolean {
  return a.clusterId === b.clusterId && (a.mark === undefined || b.mark === undefined || a.mark === b.mark);
}

/**
 * Finds a cluster among the clusters that `successor` has replaced. Returns `undefined` if `successor` hasn't
 * replaced that cluster.
 *
 * If the cluster has a `mark` (identity nonce), only an entry with the same nonce or the wildcard matches. An
 * entry without a nonce must not match, because it may refer to an older cluster with the same id. Members
 * would then wrongly join `successor`, and drop data that were restored on purpose.
 */
export function findAncestor(
  successor: Pick<Lineage, "ancestors">,
  clusterIdentity: ClusterIdentity,
): Ancestor | undefined {
  const ancestor = successor.ancestors.find(
    ({ clusterId, mark }) =>
      clusterId === clusterIdentity.clusterId &&
      (clusterIdentity.mark === undefined || mark === clusterIdentity.mark || mark === ANY_MARK),
  );
  // An entry with the wildcard nonce comes from a backup, which may belong to a different cluster with the
  // same id. So the entry's branch point (`fork`) may not apply to this cluster, and is dropped.
  return ancestor?.mark === ANY_MARK && clusterIdentity.mark !== undefined
    ? { ...ancestor, fork: undefined }
    : ancestor;
}

/**
 * Returns whether the replacing cluster continues the Raft log of this replaced cluster. If not, the
 * replacing cluster was restored from a backup, and its terms started over.
 */
export function continuesLog({ isInPlace, isFailover }: Ancestor): boolean {
  return isInPlace === true || isFailover === true;
}

/**
 * Checks whether a member's log still lacks the recovery entry: the log entry with which a recovery starts
 * the new cluster. A member that joins a recovered cluster must not take part in Raft before it has that
 * entry.
 *
 * @returns The position that the member's log must reach. `undefined` if a log that ends at `logEnd` has the
 *   recovery entry, or needs no such entry.
 */
export function missingRecoveryEntry(
  { ancestors: [sourceCluster] }: Pick<Lineage, "ancestors">,
  logEnd: LogEnd,
): LogEnd | undefined {
  const branchPoint =
    sourceCluster !== undefined && continuesLog(sourceCluster) ? sourceCluster.fork : undefined;
  // The recovery entry is the first entry with a higher term than the last entry inherited from the replaced
  // cluster.
  return branchPoint === undefined || logEnd.term > branchPoint.term
    ? undefined
    : { term: branchPoint.term + 1, index: 0 };
}

/**
 * Returns when the operator last confirmed a recovery for this cluster, in milliseconds since 1970. If one
 * cluster was recovered several times independently, the recovery with the latest confirmation wins.
 */
export function recoveryConfirmedAt({ ancestors }: Pick<Lineage, "ancestors">): number {
  return ancestors.reduce((latest, { replacedAt = 0 }) => Math.max(latest, replacedAt), 0);
}

export function recoveryIdOf(lineage: Lineage): RecoveryId {
  return { clusterId: lineage.clusterId, orderedAt: recoveryConfirmedAt(lineage) };
}

/**
 * Returns whether a member has yet to apply the log entry of the recovery that created its cluster.
 *
 * @param appliedState The cluster id in the member's applied state.
 */
export function precedesRecovery(
  { clusterId, ancestors: [sourceCluster] }: Lineage,
  appliedState: Pick<Lineage, "clusterId">,
): boolean {
  return sourceCluster !== undefined && continuesLog(sourceCluster) && appliedState.clusterId !== clusterId;
}

/**
 * Returns the log index after which a restore or recovery may have lost writes, or 0 if there is no such
 * index.
 *
 * A lease that was granted up to this index must not be renewed, because the lost writes may include the
 * release of its lock. Older recoveries recorded no `nextRevision`. For those the result is 0, so their
 * leases stay valid: the holders have relied on the leases ever since.
 */
export function lossIndexOf({
  restoredIndex,
  ancestors: [sourceCluster],
}: Omit<Lineage, "clusterId">): number {
  return restoredIndex ?? (sourceCluster?.nextRevision === undefined ? 0 : (sourceCluster.fork?.index ?? 0));
}

/**
 * Derives a cluster's identity nonce (`mark`) as the FNV-1a hash of its initial members' random directory
 * ids. So all initial members compute the same nonce without a vote.
 */
export function deriveLineageMark(directoryIdsByMember: ReadonlyMap<bigint, string>): number {
  let hash = 0x811c9dc5;
  for (const character of [...directoryIdsByMember.values()].sort().join())
    hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
  return hash >>> 0 || 1;
}
