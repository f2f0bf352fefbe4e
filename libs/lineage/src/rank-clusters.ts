import { ancestorIn, isSameCluster, orderedAt, type Ancestor, type Lineage } from "./lineage";

/**
 * Whether `one` is the cluster that counts, and `other` one that it has replaced or outlived. This is the ranking of clusters for members,
 * gateways, `quorate recover` and backups. It compares two clusters, and is no order: unrelated clusters supersede each other in neither
 * direction, and three clusters can supersede each other in a cycle if a recovery was cancelled. `quorate recover` refuses to choose then.
 */
export function supersedes(one: Lineage, other: Lineage): boolean {
  if (hasOutlived(other, one)) return false;
  return hasOutlived(one, other) || replacementOf(one, other) !== undefined;
}

/**
 * Returns the entry by which the operator's orders put `successor` in the place of `own`, if they do.
 *
 * Two recoveries of one cluster may know nothing of each other, or may each name the other. Then the later order counts. If it doesn't name
 * the earlier cluster, nobody has confirmed the loss of any write there.
 */
export function replacementOf(successor: Lineage, own: Lineage): Ancestor | undefined {
  const named = ancestorIn(successor, own);
  const reverse = ancestorIn(own, successor);
  if (isSameCluster(successor, own)) return undefined;
  if ((named === undefined) !== (reverse === undefined)) return named;
  const order = orderedAt(successor) - orderedAt(own) || Number(successor.clusterId - own.clusterId);
  if (order < 0) return undefined;
  if (named !== undefined) return named;
  return areSiblings(successor, own)
    ? { clusterId: own.clusterId, mark: own.mark, replacedAt: 0 }
    : undefined;
}

/** Whether both clusters are recoveries of a common ancestor. A forced cluster only inherits its ancestors, so it has no siblings. */
function areSiblings(one: Lineage, other: Lineage): boolean {
  return (
    [one, other].every(({ ancestors }) => ancestors[0]?.nextRevision !== undefined) &&
    one.ancestors.some((ancestor) => ancestorIn(other, ancestor) !== undefined)
  );
}

/** Whether a cluster has taken writes since the last order that `successor` knows of. */
export function hasOutlived({ outlived = [] }: Pick<Lineage, "outlived">, successor: Lineage): boolean {
  return outlived.some(
    (one) => one.clusterId === successor.clusterId && one.orderedAt >= orderedAt(successor),
  );
}

/** Sorts by a relation such as {@link supersedes}, which `sort` can't use. Where it gives no order or has a cycle, the order of `items` stays. */
export function rankedBy<T>(items: readonly T[], precedes: (one: T, other: T) => boolean): T[] {
  const left = [...items];
  return items.map(() => {
    const best = left.findIndex((item) => !left.some((other) => precedes(other, item)));
    return left.splice(Math.max(0, best), 1)[0]!;
  });
}
