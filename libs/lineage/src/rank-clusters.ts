import { findAncestor, isSameCluster, recoveryConfirmedAt, type Ancestor, type Lineage } from "./lineage";

/**
 * Returns whether the cluster `lineage` takes precedence over the cluster `other`. That is the case if it has
 * replaced `other` in a recovery, or if it kept accepting writes after the recovery that created `other`.
 *
 * Members, gateways, `quorate recover` and backups all rank clusters by this relation. The relation is not a
 * partial order: of two unrelated clusters neither takes precedence, and after a cancelled recovery three
 * clusters can form a cycle. `quorate recover` refuses to choose in such cases.
 */
export function supersedes(lineage: Lineage, other: Lineage): boolean {
  if (hasOutlived(other, lineage)) return false;
  return hasOutlived(lineage, other) || findReplacement(lineage, other) !== undefined;
}

/**
 * Checks whether the cluster `successor` replaces the cluster `own`. If so, returns the entry for `own` in
 * the successor's list of replaced clusters. Otherwise returns `undefined`.
 *
 * Both clusters may come from recoveries of the same earlier cluster. They may then know nothing of each
 * other, or each may list the other as replaced. In both cases the later recovery wins. If it doesn't list
 * the earlier one, an entry with `replacedAt: 0` is made up: the operator has accepted the loss of none of
 * the earlier one's writes.
 */
export function findReplacement(successor: Lineage, own: Lineage): Ancestor | undefined {
  const ownAsAncestor = findAncestor(successor, own);
  const successorAsAncestor = findAncestor(own, successor);
  if (isSameCluster(successor, own)) return undefined;
  if ((ownAsAncestor === undefined) !== (successorAsAncestor === undefined)) return ownAsAncestor;
  const successorRecencyOrder =
    recoveryConfirmedAt(successor) - recoveryConfirmedAt(own) || Number(successor.clusterId - own.clusterId);
  if (successorRecencyOrder < 0) return undefined;
  if (ownAsAncestor !== undefined) return ownAsAncestor;
  return areRecoveriesOfSameCluster(successor, own)
    ? { clusterId: own.clusterId, mark: own.mark, replacedAt: 0 }
    : undefined;
}

/**
 * Returns whether both clusters were created by recovering the same earlier cluster. A cluster from
 * `--force-new-cluster` doesn't count, because it only inherits the list of replaced clusters.
 */
function areRecoveriesOfSameCluster(a: Lineage, b: Lineage): boolean {
  return (
    [a, b].every(({ ancestors }) => ancestors[0]?.nextRevision !== undefined) &&
    a.ancestors.some((ancestor) => findAncestor(b, ancestor) !== undefined)
  );
}

/**
 * Returns whether a cluster kept accepting writes after the operator last confirmed the recovery that created
 * `successor`. That recovery then doesn't replace the cluster.
 */
export function hasOutlived({ outlived = [] }: Pick<Lineage, "outlived">, successor: Lineage): boolean {
  return outlived.some(
    (recovery) =>
      recovery.clusterId === successor.clusterId && recovery.orderedAt >= recoveryConfirmedAt(successor),
  );
}

/**
 * Sorts topologically by a relation such as {@link supersedes}, which can't serve as a comparator for
 * `Array.sort`. Items that the relation doesn't order, or that form a cycle, keep their original order.
 */
export function sortTopologically<T>(items: readonly T[], precedes: (item: T, other: T) => boolean): T[] {
  const remaining = [...items];
  return items.map(() => {
    const nextIndex = remaining.findIndex((item) => !remaining.some((other) => precedes(other, item)));
    return remaining.splice(Math.max(0, nextIndex), 1)[0]!;
  });
}
