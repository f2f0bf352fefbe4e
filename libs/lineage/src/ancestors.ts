import { ancestorsUpTo, compareLogEnds } from "./compare-copies";
import {
  ANCESTORS_MAX,
  ANY_MARK,
  continuesLog,
  orderedAt,
  type Ancestor,
  type Fork,
  type Lineage,
} from "./lineage";

/** `quorate recover --keep` also gives up what the other side writes until it hears of that. Later writes are a new split brain. */
export const KEEP_GRACE_MS = 60_000;

/**
 * Returns the clusters that a recovered cluster replaces, the newest first.
 *
 * @param source The cluster of the chosen copy, which ends at `fork`.
 * @param others The clusters of the other copies, and of the directory.
 * @param replacedAt The time of this recovery.
 */
export function ancestorsOf(
  source: Lineage,
  fork: Fork,
  others: readonly Lineage[],
  replacedAt: number,
): Ancestor[] {
  const earlier = ancestorsUpTo(source, fork);
  const named = ({ clusterId, mark }: Lineage): Ancestor =>
    earlier.find((one) => standsFor(one, { clusterId, mark })) ?? { clusterId, mark, replacedAt };
  const all = [
    { clusterId: source.clusterId, mark: source.mark, fork, replacedAt },
    ...others.map(named),
    ...earlier,
  ];
  // A backup of an earlier cluster lacks what that cluster's successors have added, so their forks don't count.
  const forkless = others.flatMap(({ ancestors }) =>
    ancestors.map(({ clusterId, mark }) => ({ clusterId, mark, replacedAt })),
  );
  return withinLimit(
    [...all, ...forkless].filter(
      (ancestor, at, list) => list.findIndex((one) => standsFor(one, ancestor)) === at,
    ),
  );
}

/** Returns the ancestors of a forced cluster. Their members can't follow it with their logs, because its log may end before their fork. */
export function ancestorsAfterForce({ ancestors }: Lineage): Ancestor[] {
  return ancestors.map((one) => ({
    clusterId: one.clusterId,
    mark: one.mark,
    replacedAt: one.replacedAt,
    fork: continuesLog(one) ? undefined : one.fork,
  }));
}

/** Returns the lineage after `quorate recover --keep`, by which the operator has given up all writes of `otherSide`. */
export function withLossConfirmed(lineage: Lineage, otherSide: Ancestor, now: number): Lineage {
  const replacedAt = Math.max(now + KEEP_GRACE_MS, orderedAt(lineage) + 1, (otherSide.replacedAt ?? 0) + 1);
  const [source, ...others] = lineage.ancestors;
  const isOtherSide = ({ clusterId }: Ancestor): boolean => clusterId === otherSide.clusterId;
  const confirmed = { ...(lineage.ancestors.find(isOtherSide) ?? otherSide), replacedAt };
  const first = isOtherSide(source!) ? [confirmed] : [source!, confirmed];
  return { ...lineage, ancestors: withinLimit([...first, ...others.filter((one) => !isOtherSide(one))]) };
}

/** Whether a successor began with the data of this ancestor. A repeated failover may pass through a cluster that has added no entry. */
export function isSourceOf({ ancestors: [source] }: Lineage, { clusterId, fork }: Ancestor): boolean {
  if (clusterId === source!.clusterId) return true;
  return (
    continuesLog(source!) &&
    fork !== undefined &&
    source!.fork !== undefined &&
    compareLogEnds(fork, source!.fork) === 0
  );
}

/** Drops ancestors beyond the limit. The oldest one with a fork stays, because the flags of raft-nodes name that cluster. */
function withinLimit(ancestors: readonly Ancestor[]): Ancestor[] {
  const first = ancestors.findLastIndex(({ fork }) => fork !== undefined);
  return ancestors.filter((_, at) => at < ANCESTORS_MAX - 1 || at === Math.max(first, ANCESTORS_MAX - 1));
}

/** Whether a lineage that names `one` need not name `other`, because that is the same cluster, or only its id is known. */
function standsFor(one: Ancestor, other: Ancestor): boolean {
  return one.clusterId === other.clusterId && [one.mark, ANY_MARK].includes(other.mark);
}
