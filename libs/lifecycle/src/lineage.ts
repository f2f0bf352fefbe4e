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
  /**
   * The operator has confirmed the loss of its writes up to this time, in milliseconds since 1970. That is the time of the recovery, unless
   * `quorate recover --keep` has set a later one. `undefined`: an earlier build did the recovery.
   */
  readonly replacedAt?: number | undefined;
  /** `quorate site failover` has replaced it, so its voters at other sites return as standbys. */
  readonly isFailover?: boolean | undefined;
  /** The successor continues its Raft log. A failover of an earlier build did that without saying so: ask {@link continuesLog}. */
  readonly isInPlace?: boolean | undefined;
  /** The revision at which the successor has begun. Only set for the source of its data, and not by earlier builds. */
  readonly nextRevision?: number | undefined;
}

/** A successor of a cluster, as it was at one order of the operator. */
export interface Successor {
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
}

/** A cluster with those that it replaces. */
export interface Lineage extends ClusterIdentity {
  /** The source of its data comes first. */
  readonly ancestors: readonly Ancestor[];
  /** The successors that this cluster has outlived: it has taken writes after they were ordered, so they don't replace it. */
  readonly outlived?: readonly Successor[] | undefined;
  /** Set if a restore or `--force-new-cluster` has made it from a copy that may lack writes: the last log index of that copy. */
  readonly restoredIndex?: number | undefined;
  /** Only backups need it, to tell the cluster's past from the backups of strangers. Earlier builds note none. */
  readonly origin?: Origin | undefined;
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

export function continuesLog({ isInPlace, isFailover }: Ancestor): boolean {
  return isInPlace === true || isFailover === true;
}

/** Returns where a log that ends at `last` must get to before its member takes part, if it lacks the entry that has begun its cluster. */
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

/**
 * Returns the entry by which the operator's orders put `successor` in the place of `own`, if they do.
 *
 * Two recoveries of one cluster may know nothing of each other, or may each name the other. Then the later order counts. If it doesn't name
 * the earlier cluster, nobody has confirmed the loss of any write there.
 */
export function replacementOf(successor: Lineage, own: Lineage): Ancestor | undefined {
  const [named, reverse] = [ancestorIn(successor, own), ancestorIn(own, successor)];
  if (isSameCluster(successor, own)) return undefined;
  if ((named === undefined) !== (reverse === undefined)) return named;
  const order = orderedAt(successor) - orderedAt(own) || Number(successor.clusterId - own.clusterId);
  if (order < 0) return undefined;
  return (
    named ??
    (areRivals(successor, own) ? { clusterId: own.clusterId, mark: own.mark, replacedAt: 0 } : undefined)
  );
}

/** Whether two recoveries have a common ancestor. A forced cluster only inherits its ancestors, so it is nobody's rival. */
function areRivals(one: Lineage, other: Lineage): boolean {
  return (
    [one, other].every(({ ancestors }) => ancestors[0]?.nextRevision !== undefined) &&
    one.ancestors.some((ancestor) => ancestorIn(other, ancestor) !== undefined)
  );
}

export function hasOutlived({ outlived = [] }: Lineage, successor: Lineage): boolean {
  return outlived.some(
    (one) => one.clusterId === successor.clusterId && one.orderedAt >= orderedAt(successor),
  );
}

/**
 * Whether `one` is the cluster that counts, and `other` one that it has replaced or outlived. This is the ranking of clusters for members,
 * gateways, `quorate recover` and backups. It is a partial order: unrelated clusters supersede each other in neither direction.
 */
export function supersedes(one: Lineage, other: Lineage): boolean {
  if (hasOutlived(other, one)) return false;
  return hasOutlived(one, other) || replacementOf(one, other) !== undefined;
}

/** Sorts by a partial order such as {@link supersedes}, which `sort` can't use. Where it gives no order, that of `items` stays. */
export function rankedBy<T>(items: readonly T[], precedes: (one: T, other: T) => boolean): T[] {
  const left = [...items];
  return items.map(() => {
    const best = left.findIndex((item) => !left.some((other) => precedes(other, item)));
    return left.splice(Math.max(0, best), 1)[0]!;
  });
}
