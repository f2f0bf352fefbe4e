import { compareCopies, compareLogEnds, isSameCluster, rankedBy, supersedes } from "@quorate/lineage";
import type { FoundData } from "./survey";

/**
 * Returns the copies, the most up-to-date first. Within one cluster, that is the rule of Raft's elections, so that the first has every acknowledged
 * write that any of them has. A recovered cluster comes before the one that it has replaced.
 *
 * Where the comparison gives no order, the members' own cluster comes first, and quarantined data come last. Among equal copies, a
 * directory on this machine comes first.
 */
export function mostUpToDateFirst(copies: readonly FoundData[]): FoundData[] {
  const own = copies.find(
    ({ madeAt, quarantined }) => madeAt === undefined && quarantined === undefined,
  )?.lineage;
  const isOwn = ({ lineage }: FoundData): number => Number(own !== undefined && isSameCluster(lineage, own));
  const isInUse = ({ quarantined }: FoundData): number => Number(quarantined === undefined);
  const left = copies.toSorted(
    (a, b) =>
      isInUse(b) - isInUse(a) ||
      isOwn(b) - isOwn(a) ||
      compareLogEnds(b.last, a.last) ||
      Number(b.folder !== undefined) - Number(a.folder !== undefined),
  );
  return rankedBy(left, surpasses);
}

function surpasses(one: FoundData, other: FoundData): boolean {
  if (mayPrecedeRestore(one, other)) return false;
  if (!isSameCluster(one.lineage, other.lineage)) return supersedes(one.lineage, other.lineage);
  return compareCopies(one, other) === "ahead";
}

/**
 * Whether data were perhaps quarantined by a restore that made the other copy's cluster. etcd's restore repeats the cluster id and begins the
 * terms anew, so without both marks the older data would seem to be ahead.
 */
export function mayPrecedeRestore(one: FoundData, other: FoundData): boolean {
  if (
    one.quarantined === undefined ||
    other.quarantined !== undefined ||
    !isSameCluster(one.lineage, other.lineage)
  )
    return false;
  return (
    one.lineage.mark !== other.lineage.mark ||
    (one.lineage.mark === undefined && one.revision < other.revision)
  );
}
