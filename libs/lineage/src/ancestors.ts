import { capForks, compareLogEnds } from "./compare-copies";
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
 * The grace period of `quorate recover --keep`. The command also discards what the other side of the split
 * brain writes in this period, before it learns of the decision. Later writes are a new split brain.
 */
export const KEEP_GRACE_MS = 60_000;

/**
 * Returns the clusters that a recovered cluster replaces, the newest first.
 *
 * @param source The cluster of the copy from which the recovery starts. That copy ends at `fork`.
 * @param others The clusters of the other copies, and of the directory.
 * @param replacedAt The time of this recovery.
 */
export function ancestorsAfterRecovery(
  source: Lineage,
  fork: Fork,
  others: readonly Lineage[],
  replacedAt: number,
): Ancestor[] {
  const inherited = capForks(source, fork);
  const toAncestor = ({ clusterId, mark }: Lineage): Ancestor =>
    inherited.find((ancestor) => covers(ancestor, { clusterId, mark })) ?? { clusterId, mark, replacedAt };
  const direct = [
    { clusterId: source.clusterId, mark: source.mark, fork, replacedAt },
    ...others.map(toAncestor),
    ...inherited,
  ];
  // The ancestors of the other copies lose their forks. A backup of an earlier cluster lacks what that
  // cluster's successors have added, so those forks don't apply.
  const forkless = others.flatMap(({ ancestors }) =>
    ancestors.map(({ clusterId, mark }) => ({ clusterId, mark, replacedAt })),
  );
  const candidates = [...direct, ...forkless];
  const distinct = candidates.filter(
    (ancestor, index) => candidates.findIndex((other) => covers(other, ancestor)) === index,
  );
  return limitAncestors(distinct);
}

/**
 * Returns the ancestors of a cluster after `--force-new-cluster`. The ancestors' members can't join it with
 * their logs, because its log may end before their fork.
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
  const [source, ...others] = lineage.ancestors;
  const isOtherSide = ({ clusterId }: Ancestor): boolean => clusterId === otherSide.clusterId;
  const confirmed = { ...(lineage.ancestors.find(isOtherSide) ?? otherSide), replacedAt };
  const first = isOtherSide(source!) ? [confirmed] : [source!, confirmed];
  return {
    ...lineage,
    ancestors: limitAncestors([...first, ...others.filter((ancestor) => !isOtherSide(ancestor))]),
  };
}

/**
 * Whether a successor began with the data of this ancestor. After repeated failovers, that also holds through
 * an intermediate cluster that has added no entry.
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
 * Drops the ancestors beyond `ANCESTORS_MAX`. The oldest one with a fork stays, because the flags of
 * raft-nodes name that cluster.
 */
function limitAncestors(ancestors: readonly Ancestor[]): Ancestor[] {
  const oldestWithFork = ancestors.findLastIndex(({ fork }) => fork !== undefined);
  const lastKept = Math.max(oldestWithFork, ANCESTORS_MAX - 1);
  return ancestors.filter((_, index) => index < ANCESTORS_MAX - 1 || index === lastKept);
}

/**
 * Whether listing `ancestor` makes `other` redundant: it is the same cluster, or it has the same id and an
 * unknown mark.
 */
function covers(ancestor: Ancestor, other: Ancestor): boolean {
  return ancestor.clusterId === other.clusterId && [ancestor.mark, ANY_MARK].includes(other.mark);
}
