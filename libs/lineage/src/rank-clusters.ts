import { findAncestor, isSameCluster, recoveryConfirmedAt, type Ancestor, type Lineage } from "./lineage";

/**
 * Whether `lineage` has replaced or outlived `other`, and so is the cluster to keep. Members, gateways,
 * `quorate recover` and backups all rank clusters by this relation. It is not a partial order: unrelated
 * clusters supersede each other in neither direction, and after a cancelled recovery three clusters can form
 * a cycle. `quorate recover` refuses to choose then.
 */
export function supersedes(lineage: Lineage, other: Lineage): boolean {
  if (hasOutlived(other, lineage)) return false;
  return hasOutlived(lineage, other) || findReplacement(lineage, other) !== undefined;
}

/**
 * Returns the ancestor entry by which `successor` replaces `own`, or `undefined` if it doesn't.
 *
 * Two recoveries of one cluster may know nothing of each other, or may each list the other as an ancestor.
 * Then the later recovery wins. If it doesn't list the earlier one, the operator has not accepted the loss of
 * any write there.
 */
export function findReplacement(successor: Lineage, own: Lineage): Ancestor | undefined {
  const ownAsAncestor = findAncestor(successor, own);
  const successorAsAncestor = findAncestor(own, successor);
  if (isSameCluster(successor, own)) return undefined;
  if ((ownAsAncestor === undefined) !== (successorAsAncestor === undefined)) return ownAsAncestor;
  const recency =
    recoveryConfirmedAt(successor) - recoveryConfirmedAt(own) || Number(successor.clusterId - own.clusterId);
  if (recency < 0) return undefined;
  if (ownAsAncestor !== undefined) return ownAsAncestor;
  return areSiblings(successor, own)
    ? { clusterId: own.clusterId, mark: own.mark, replacedAt: 0 }
    : undefined;
}

/**
 * Whether both clusters are recoveries of a common ancestor. A forced cluster only inherits its ancestors, so
 * it has no siblings.
 */
function areSiblings(a: Lineage, b: Lineage): boolean {
  return (
    [a, b].every(({ ancestors }) => ancestors[0]?.nextRevision !== undefined) &&
    a.ancestors.some((ancestor) => findAncestor(b, ancestor) !== undefined)
  );
}

/** Whether a cluster has accepted writes after the latest recovery intent that `successor` knows of. */
export function hasOutlived({ outlived = [] }: Pick<Lineage, "outlived">, successor: Lineage): boolean {
  return outlived.some(
    (recovery) =>
      recovery.clusterId === successor.clusterId && recovery.orderedAt >= recoveryConfirmedAt(successor),
  );
}

/**
 * Sorts topologically by a relation such as {@link supersedes}, which is no comparator for `sort`. Where the
 * relation gives no order or has a cycle, the order of `items` stays.
 */
export function sortTopologically<T>(items: readonly T[], precedes: (item: T, other: T) => boolean): T[] {
  const remaining = [...items];
  return items.map(() => {
    const nextIndex = remaining.findIndex((item) => !remaining.some((other) => precedes(other, item)));
    return remaining.splice(Math.max(0, nextIndex), 1)[0]!;
  });
}
