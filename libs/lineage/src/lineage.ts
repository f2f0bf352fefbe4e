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
 * The identity of a cluster, which distinguishes it from all others, even from those with the same name and
 * data. Bootstrap, takeover, restore, `--force-new-cluster` and `quorate recover` each create a new identity.
 */
export interface ClusterIdentity {
  readonly clusterId: bigint;
  /**
   * A nonce that distinguishes two clusters with the same cluster id, which flags and etcd's restore can
   * repeat. It has 32 bits, and is never 0. `undefined`: the cluster has none, as when its cluster id is
   * random. Then the cluster id alone counts.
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

/** Where a successor branches off its ancestor: the last log entry of the copy from which it was made. */
export interface Fork extends LogEnd {
  /** The newest revision that this copy knew to be committed. */
  readonly revision: number;
}

/** A cluster that `quorate recover` or a failover has replaced. */
export interface Ancestor extends ClusterIdentity {
  /**
   * Where the successor branches off. `undefined` if that was not recorded, or if the successor was made from
   * another ancestor.
   */
  readonly fork?: Fork | undefined;
  /**
   * The time up to which the operator has accepted the loss of this cluster's writes, in milliseconds since 1970.
   * That is the time of the recovery, unless `quorate recover --keep` has set a later one. `undefined` if it
   * was not recorded.
   */
  readonly replacedAt?: number | undefined;
  /**
   * Set if `quorate site failover` has replaced this cluster. Its voters at other sites then return as
   * standbys.
   */
  readonly isFailover?: boolean | undefined;
  /**
   * Set if the successor continues this cluster's Raft log. A failover does that even without this flag, so
   * use {@link continuesLog}.
   */
  readonly isInPlace?: boolean | undefined;
  /**
   * The revision at which the successor began. Only set on the ancestor that the successor's data came from.
   */
  readonly nextRevision?: number | undefined;
}

/**
 * Identifies one recovery intent that the operator has confirmed. A later `quorate recover --keep` is another
 * intent for the same cluster.
 */
export interface RecoveryId {
  /** The cluster that the recovery has made. */
  readonly clusterId: bigint;
  /** When the operator confirmed the intent. See {@link recoveryConfirmedAt}. */
  readonly orderedAt: number;
}

/**
 * The state from which a restore or `--force-new-cluster` has made a cluster. Unlike an ancestor, its cluster
 * may live on.
 */
export interface Origin extends ClusterIdentity {
  readonly index: number;
  readonly revision: number;
  /** The branch of the backup: see `Branch` in libs/backup. `undefined`: the cluster's last one. */
  readonly rollbacks?: number | undefined;
  /**
   * Set if the new cluster's revision was bumped by the wall clock, so that it has reused none of the
   * origin's later revisions.
   */
  readonly hasJumped?: boolean | undefined;
}

/** A cluster's identity, with the clusters that it has replaced. */
export interface Lineage extends ClusterIdentity {
  /** The replaced clusters. The first one is the source: the cluster whose data this one began with. */
  readonly ancestors: readonly Ancestor[];
  /**
   * The recoveries that this cluster has outlived: it accepted writes after they were confirmed, so they
   * don't replace it.
   */
  readonly outlived?: readonly RecoveryId[] | undefined;
  /**
   * The last log index of the copy that this cluster began with. Only set after a restore or
   * `--force-new-cluster` from a copy that may lack writes.
   */
  readonly restoredIndex?: number | undefined;
  /**
   * The state that this cluster was restored from. Only backups use it, to distinguish this cluster's past
   * from the backups of unrelated clusters.
   */
  readonly origin?: Origin | undefined;
}

/**
 * A wildcard that matches every mark. It is used for an ancestor of which only the id is known, as from a
 * backup without a lineage.
 */
export const ANY_MARK = 0xffff_ffff;

/** How many ancestors a lineage lists. Members of older ancestors are reported as another cluster. */
export const ANCESTORS_MAX = 4;

export function isSameCluster(a: ClusterIdentity, b: ClusterIdentity): boolean {
  return a.clusterId === b.clusterId && (a.mark === undefined || b.mark === undefined || a.mark === b.mark);
}

/**
 * Finds a cluster among the ancestors of `successor`. Returns `undefined` if `successor` hasn't replaced it.
 *
 * A cluster with a mark matches only an ancestor with that mark. An ancestor without one may be an older
 * cluster with the same id, and a member that yielded to its successor would drop data that were restored on
 * purpose.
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
  // A wildcard ancestor comes from a backup, which may be of another cluster with this id. So its fork says
  // nothing about this cluster.
  return ancestor?.mark === ANY_MARK && clusterIdentity.mark !== undefined
    ? { ...ancestor, fork: undefined }
    : ancestor;
}

/**
 * Whether the successor has kept the Raft log of this ancestor. Otherwise it was restored, and its terms
 * restarted.
 */
export function continuesLog({ isInPlace, isFailover }: Ancestor): boolean {
  return isInPlace === true || isFailover === true;
}

/**
 * Returns the log position of the recovery entry, if a member still lacks it. A member that follows a
 * recovery must not take part in Raft before it has that entry.
 *
 * @returns The position that its log must reach. `undefined`: a log that ends at `last` has that entry, or
 *   needs none.
 */
export function missingRecoveryEntry(
  { ancestors: [source] }: Pick<Lineage, "ancestors">,
  last: LogEnd,
): LogEnd | undefined {
  const fork = source !== undefined && continuesLog(source) ? source.fork : undefined;
  // That entry is the first one with a later term than the fork.
  return fork === undefined || last.term > fork.term ? undefined : { term: fork.term + 1, index: 0 };
}

/**
 * Returns when the operator last confirmed a recovery for this cluster, in milliseconds since 1970. Of
 * several successors of one cluster, the latest wins.
 */
export function recoveryConfirmedAt({ ancestors }: Pick<Lineage, "ancestors">): number {
  return ancestors.reduce((latest, { replacedAt = 0 }) => Math.max(latest, replacedAt), 0);
}

export function recoveryIdOf(lineage: Lineage): RecoveryId {
  return { clusterId: lineage.clusterId, orderedAt: recoveryConfirmedAt(lineage) };
}

/**
 * Whether a member has yet to apply the log entry of the recovery that created its cluster.
 *
 * @param applied The cluster id in the member's applied state.
 */
export function precedesRecovery(
  { clusterId, ancestors: [source] }: Lineage,
  applied: Pick<Lineage, "clusterId">,
): boolean {
  return source !== undefined && continuesLog(source) && applied.clusterId !== clusterId;
}

/**
 * Returns the log index after which a restore or recovery may have lost writes, or 0. An unlock may be among
 * them, so a lease that was granted up to this index can't be renewed. If a recovery has recorded no
 * revision, the leases stay valid, because their holders have relied on them since.
 */
export function lossIndexOf({ restoredIndex, ancestors: [source] }: Omit<Lineage, "clusterId">): number {
  return restoredIndex ?? (source?.nextRevision === undefined ? 0 : (source.fork?.index ?? 0));
}

/**
 * Derives a cluster's mark from its initial members' random directory ids, by FNV-1a. So all initial members
 * get the same mark without a vote.
 */
export function deriveLineageMark(directories: ReadonlyMap<bigint, string>): number {
  let hash = 0x811c9dc5;
  for (const character of [...directories.values()].sort().join())
    hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
  return hash >>> 0 || 1;
}
