import {
  compareCopies,
  compareLogEnds,
  isSameCluster,
  sortTopologically,
  supersedes,
} from "@quorate/lineage";
import type { SurveyedCopy } from "./survey";

/**
 * Sorts copies (members' data and backups) so that the most up-to-date comes first. Within one cluster the
 * order follows Raft's election rule, so the first copy has every acknowledged write that any of the others
 * has. A cluster that a recovery created ranks above the cluster that it replaced.
 *
 * Where these rules give no order, copies of the members' current cluster come first, and quarantined data
 * come last. Among equal copies, a directory on this machine comes first.
 */
export function mostUpToDateFirst(copies: readonly SurveyedCopy[]): SurveyedCopy[] {
  const currentLineage = copies.find(
    ({ backupCreatedAt, quarantined }) => backupCreatedAt === undefined && quarantined === undefined,
  )?.lineage;
  const currentClusterRank = ({ lineage }: SurveyedCopy): number =>
    Number(currentLineage !== undefined && isSameCluster(lineage, currentLineage));
  const inUseRank = ({ quarantined }: SurveyedCopy): number => Number(quarantined === undefined);
  const copiesInTieBreakOrder = copies.toSorted(
    (a, b) =>
      inUseRank(b) - inUseRank(a) ||
      currentClusterRank(b) - currentClusterRank(a) ||
      compareLogEnds(b.last, a.last) ||
      Number(b.directory !== undefined) - Number(a.directory !== undefined),
  );
  return sortTopologically(copiesInTieBreakOrder, ranksAbove);
}

function ranksAbove(copy: SurveyedCopy, other: SurveyedCopy): boolean {
  if (mayPrecedeRestore(copy, other)) return false;
  if (!isSameCluster(copy.lineage, other.lineage)) return supersedes(copy.lineage, other.lineage);
  return compareCopies(copy, other) === "ahead";
}

/**
 * Whether `copy` may be old data that were moved aside (quarantined) when `other` was restored in their
 * place. Such old data could wrongly seem to be ahead, because etcd's restore reuses the cluster id and
 * resets the Raft terms. Only a nonce (`mark`) in both clusters' identities tells them apart for sure.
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
