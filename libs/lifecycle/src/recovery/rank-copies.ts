import {
  compareCopies,
  compareLogEnds,
  isSameCluster,
  sortTopologically,
  supersedes,
} from "@quorate/lineage";
import type { SurveyedCopy } from "./survey";

/**
 * Returns the copies, the most up-to-date first. Within one cluster, that is the rule of Raft's elections, so
 * that the first has every acknowledged write that any of them has. A recovered cluster comes before the one
 * that it has replaced.
 *
 * Where the comparison gives no order, the members' own cluster comes first, and quarantined data come last.
 * Among equal copies, a directory on this machine comes first.
 */
export function mostUpToDateFirst(copies: readonly SurveyedCopy[]): SurveyedCopy[] {
  const own = copies.find(
    ({ backupCreatedAt, quarantined }) => backupCreatedAt === undefined && quarantined === undefined,
  )?.lineage;
  const isOwn = ({ lineage }: SurveyedCopy): number =>
    Number(own !== undefined && isSameCluster(lineage, own));
  const isInUse = ({ quarantined }: SurveyedCopy): number => Number(quarantined === undefined);
  const presorted = copies.toSorted(
    (a, b) =>
      isInUse(b) - isInUse(a) ||
      isOwn(b) - isOwn(a) ||
      compareLogEnds(b.last, a.last) ||
      Number(b.directory !== undefined) - Number(a.directory !== undefined),
  );
  return sortTopologically(presorted, ranksAbove);
}

function ranksAbove(copy: SurveyedCopy, other: SurveyedCopy): boolean {
  if (mayPrecedeRestore(copy, other)) return false;
  if (!isSameCluster(copy.lineage, other.lineage)) return supersedes(copy.lineage, other.lineage);
  return compareCopies(copy, other) === "ahead";
}

/**
 * Whether `copy` may have been quarantined by the restore that made the other copy's cluster. etcd's restore
 * repeats the cluster id and restarts the terms, so without both lineage marks the older data would seem to
 * be ahead.
 */
export function mayPrecedeRestore(copy: SurveyedCopy, other: SurveyedCopy): boolean {
  if (
    copy.quarantined === undefined ||
    other.quarantined !== undefined ||
    !isSameCluster(copy.lineage, other.lineage)
  )
    return false;
  return (
    copy.lineage.mark !== other.lineage.mark ||
    (copy.lineage.mark === undefined && copy.revision < other.revision)
  );
}
