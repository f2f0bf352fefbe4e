/**
 * Tells a cluster from all others, also from those with the same name and data. Founding, takeover, restore, `--force-new-cluster` and
 * `quorate recover` each make a new identity.
 */
export interface ClusterIdentity {
  readonly clusterId: bigint;
  /**
   * Tells apart two clusters with the same cluster id, which flags and etcd's restore can repeat. It has 32 bits, and is never 0.
   * `undefined`: the cluster has none, as when its cluster id is random. Then the cluster id alone counts.
   */
  readonly mark?: number | undefined;
}

/** A position in a Raft log. Terms count only within one cluster, because a restore begins them anew. */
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
  /** `undefined`: it was not noted, or the new cluster was made from another ancestor. */
  readonly fork?: Fork | undefined;
  /**
   * The operator has confirmed the loss of its writes up to this time, in milliseconds since 1970. That is the time of the recovery, unless
   * `quorate recover --keep` has set a later one. `undefined`: it was not noted.
   */
  readonly replacedAt?: number | undefined;
  /** `quorate site failover` has replaced it, so its voters at other sites return as standbys. */
  readonly isFailover?: boolean | undefined;
  /** The successor continues its Raft log. A failover does that even without this flag: ask {@link continuesLog}. */
  readonly isInPlace?: boolean | undefined;
  /** The revision at which the successor has begun. Only set for the source of its data. */
  readonly nextRevision?: number | undefined;
}

/** Names one order of the operator. A later `quorate recover --keep` is another order for the same cluster. */
export interface RecoveryId {
  /** The cluster that the recovery has made. */
  readonly clusterId: bigint;
  /** See {@link orderedAt}. */
  readonly orderedAt: number;
}

/** The state from which a restore or `--force-new-cluster` has made a cluster. Unlike an ancestor, its cluster may live on. */
export interface Origin extends ClusterIdentity {
  readonly index: number;
  readonly revision: number;
  /** The branch of the backup: see `Branch` in libs/backup. `undefined`: the cluster's last one. */
  readonly rollbacks?: number | undefined;
  /** The new cluster's revision has jumped by the clock, so it has used none of the later revisions of this one. */
  readonly hasJumped?: boolean | undefined;
}

/** A cluster with those that it replaces. */
export interface Lineage extends ClusterIdentity {
  /** The first one is the cluster of its source, the copy from which it was made. */
  readonly ancestors: readonly Ancestor[];
  /** The recoveries that this cluster has outlived: it took writes after they were ordered, so they don't replace it. */
  readonly outlived?: readonly RecoveryId[] | undefined;
  /** Set if a restore or `--force-new-cluster` has made it from a copy that may lack writes: the last log index of that copy. */
  readonly restoredIndex?: number | undefined;
  /** Only backups need it, to tell the cluster's past from the backups of strangers. */
  readonly origin?: Origin | undefined;
}

/** The mark of an ancestor of which only the id was known, as from a backup without a lineage. It matches every mark. */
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

/** Whether the successor has kept the Raft log of this ancestor. Otherwise it was restored, and its terms began anew. */
export function continuesLog({ isInPlace, isFailover }: Ancestor): boolean {
  return isInPlace === true || isFailover === true;
}

/**
 * A member that follows a recovery must not take part before it has the log entry of that recovery.
 *
 * @returns The position that its log must reach. `undefined`: a log that ends at `last` has that entry, or needs none.
 */
export function awaitedRecovery(
  { ancestors: [source] }: Pick<Lineage, "ancestors">,
  last: LogEnd,
): LogEnd | undefined {
  const fork = source !== undefined && continuesLog(source) ? source.fork : undefined;
  // That entry is the first one with a later term than the fork.
  return fork === undefined || last.term > fork.term ? undefined : { term: fork.term + 1, index: 0 };
}

/** Returns the time of the operator's last order for a cluster, in milliseconds since 1970. It ranks the successors of one cluster. */
export function orderedAt({ ancestors }: Pick<Lineage, "ancestors">): number {
  return ancestors.reduce((latest, { replacedAt = 0 }) => Math.max(latest, replacedAt), 0);
}

export function recoveryIdOf(lineage: Lineage): RecoveryId {
  return { clusterId: lineage.clusterId, orderedAt: orderedAt(lineage) };
}

/** Whether a member has yet to apply the log entry of the recovery that has made its cluster. @param applied The cluster that its state names. */
export function precedesRecovery(
  { clusterId, ancestors: [source] }: Lineage,
  applied: Pick<Lineage, "clusterId">,
): boolean {
  return source !== undefined && continuesLog(source) && applied.clusterId !== clusterId;
}

/**
 * Returns the log index after which writes may have been lost, or 0. An unlock may be among them, so a lease that was granted up to this
 * index can't be renewed. If a recovery has noted no revision, the leases go on, because their holders have relied on them since.
 */
export function lossIndexOf({ restoredIndex, ancestors: [source] }: Omit<Lineage, "clusterId">): number {
  return restoredIndex ?? (source?.nextRevision === undefined ? 0 : (source.fork?.index ?? 0));
}

/** Derives a cluster's mark from its initial members' random directory ids, by FNV-1a. So all initial members get the same mark without a vote. */
export function lineageMarkOf(directories: ReadonlyMap<bigint, string>): number {
  let hash = 0x811c9dc5;
  for (const character of [...directories.values()].sort().join())
    hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
  return hash >>> 0 || 1;
}
