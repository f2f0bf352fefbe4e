import { clampAncestorForks, compareLogEnds } from "./compare-copies";
import {
  ANCESTORS_MAX,
  ANY_MARK,
  continuesLog,
  recoveryConfirmedAt,
  type Ancestor,
  type Fork,
  type Lineage,
} from "./lineage";

/**
 * The grace period of `quorate recover --keep`, which chooses one side of a split brain. The losing side may
 * take a while to learn of the decision. So the writes that it takes during this period count as given up
 * too. Later writes count as a new split brain.
 */
export const KEEP_GRACE_MS = 60_000;

/**
 * Returns the ancestors of a cluster that a recovery creates: the clusters that it replaces, the newest
 * first.
 *
 * @param source The cluster whose data the recovery starts from.
 * @param fork The last log entry of those data.
 * @param otherClusters The clusters of the other copies that were found, and of the target directory.
 * @param replacedAt The time of this recovery.
 */
export function ancestorsAfterRecovery(
  source: Lineage,
  fork: Fork,
  otherClusters: readonly Lineage[],
  replacedAt: number,
): Ancestor[] {
  const inheritedAncestors = clampAncestorForks(source, fork);
  const toAncestor = ({ clusterId, mark }: Lineage): Ancestor =>
    inheritedAncestors.find((ancestor) => makesRedundant(ancestor, { clusterId, mark })) ?? {
      clusterId,
      mark,
      replacedAt,
    };
  const directAncestors = [
    { clusterId: source.clusterId, mark: source.mark, fork, replacedAt },
    ...otherClusters.map(toAncestor),
    ...inheritedAncestors,
  ];
  // The ancestors of `otherClusters` are listed without their `fork` (the log entry at which a recovery
  // branched off from them). Those forks may not apply to the new cluster: it may start from the backup of an
  // earlier cluster, and so lack what later clusters added.
  const ancestorsWithoutFork = otherClusters.flatMap(({ ancestors }) =>
    ancestors.map(({ clusterId, mark }) => ({ clusterId, mark, replacedAt })),
  );
  const ancestorsWithDuplicates = [...directAncestors, ...ancestorsWithoutFork];
  const distinctAncestors = ancestorsWithDuplicates.filter(
    (ancestor, index) =>
      ancestorsWithDuplicates.findIndex((other) => makesRedundant(other, ancestor)) === index,
  );
  return limitAncestors(distinctAncestors);
}

/**
 * Returns the ancestors (replaced clusters) that a cluster keeps after `--force-new-cluster`. The result no
 * longer says that the cluster continues their logs, so their members can't join with their existing logs.
 * The reason is that the forced member's log may end before the entry at which the recovery branched off.
 */
export function ancestorsAfterForce({ ancestors }: Lineage): Ancestor[] {
  return ancestors.map((ancestor) => ({
    clusterId: ancestor.clusterId,
    mark: ancestor.mark,
    replacedAt: ancestor.replacedAt,
    fork: continuesLog(ancestor) ? undefined : ancestor.fork,
  }));
}

/**
 * Returns the lineage after `quorate recover --keep`, by which the operator has given up all writes of
 * `otherSide`.
 */
export function withLossConfirmed(lineage: Lineage, otherSide: Ancestor, now: number): Lineage {
  const replacedAt = Math.max(
    now + KEEP_GRACE_MS,
    recoveryConfirmedAt(lineage) + 1,
    (otherSide.replacedAt ?? 0) + 1,
  );
  const [sourceAncestor, ...otherAncestors] = lineage.ancestors;
  const isOtherSide = ({ clusterId }: Ancestor): boolean => clusterId === otherSide.clusterId;
  const otherSideAncestor = { ...(lineage.ancestors.find(isOtherSide) ?? otherSide), replacedAt };
  const leadingAncestors = isOtherSide(sourceAncestor!)
    ? [otherSideAncestor]
    : [sourceAncestor!, otherSideAncestor];
  return {
    ...lineage,
    ancestors: limitAncestors([
      ...leadingAncestors,
      ...otherAncestors.filter((ancestor) => !isOtherSide(ancestor)),
    ]),
  };
}

/**
 * Whether a recovered cluster began with the data of the given ancestor (a cluster that it replaced). That is
 * true for the first ancestor in its list. After several failovers in a row, it is also true for an older
 * ancestor, if the clusters in between added no log entry.
 */
export function isSourceOf({ ancestors: [source] }: Lineage, { clusterId, fork }: Ancestor): boolean {
  if (clusterId === source!.clusterId) return true;
  return (
    continuesLog(source!) &&
    fork !== undefined &&
    source!.fork !== undefined &&
    compareLogEnds(fork, source!.fork) === 0
  );
}

/**
 * Shortens the list of ancestors (replaced clusters) to `ANCESTORS_MAX`. The oldest ancestor whose branch
 * point (`fork`) is known is always kept, because the `--cluster-id` flag of raft-nodes still names that
 * cluster.
 */
function limitAncestors(ancestors: readonly Ancestor[]): Ancestor[] {
  const oldestIndexWithFork = ancestors.findLastIndex(({ fork }) => fork !== undefined);
  const lastKeptIndex = Math.max(oldestIndexWithFork, ANCESTORS_MAX - 1);
  return ancestors.filter((_, index) => index < ANCESTORS_MAX - 1 || index === lastKeptIndex);
}

/**
 * Whether `other` is redundant in a list that already has `ancestor`. That is so if both are the same
 * cluster, or if they have the same id and the nonce (`mark`) of `other` is unknown.
 */
function makesRedundant(ancestor: Ancestor, other: Ancestor): boolean {
  return ancestor.clusterId === other.clusterId && [ancestor.mark, ANY_MARK].includes(other.mark);
}
