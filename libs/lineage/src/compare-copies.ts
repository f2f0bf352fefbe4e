import {
  findAncestor,
  continuesLog,
  isSameCluster,
  type Ancestor,
  type Lineage,
  type LogEnd,
  type Fork,
} from "./lineage";
import { endRevisionOf, findDivergence, type RecentChanges } from "./recent-changes";

/** A copy of a cluster's data: a member's replica, or a backup. */
export interface Copy {
  readonly lineage: Lineage;
  /** The last entry of the copy's log. */
  readonly last: LogEnd;
  /** An entry that the copy knows to be committed. */
  readonly committed?: (Pick<LogEnd, "index"> & Partial<LogEnd & { readonly revision: number }>) | undefined;
  /** The hashes of the copy's recent revisions. They can be read only from the data of a stopped member. */
  readonly changes?: RecentChanges | undefined;
  /**
   * Set if this copy has committed entries that its cluster's leader lacks. The copy's member found that out
   * when it met the leader.
   */
  readonly hasOwnWrites?: boolean | undefined;
  /**
   * Tests whether the copy's log certainly lacks an entry. Set only if the copy's log is open for reading. If
   * it is not set, comparisons use only the copy's last entry.
   */
  readonly lacksEntry?: (entry: LogEnd) => boolean;
}

/**
 * How one copy relates to another.
 * - "ahead": it has every acknowledged write of the other one. "behind" is the reverse.
 * - "diverged": they have a common past, but each may have acknowledged writes that the other lacks.
 * - "unrelated": no common past is known.
 */
export type Relation = "ahead" | "behind" | "equal" | "diverged" | "unrelated";

/** Returns how `copy` relates to `other`. */
export function compareCopies(copy: Copy, other: Copy): Relation {
  if (isSameCluster(copy.lineage, other.lineage)) return compareLogs(copy, other);
  const copyAsAncestor = ancestorOfCopy(other, copy.lineage);
  if (copyAsAncestor !== undefined) return passesFork(copy, copyAsAncestor) ? "diverged" : "behind";
  const otherAsAncestor = ancestorOfCopy(copy, other.lineage);
  if (otherAsAncestor !== undefined) return passesFork(other, otherAsAncestor) ? "diverged" : "ahead";
  const areSiblings = copy.lineage.ancestors.some((ancestor) => findAncestor(other.lineage, ancestor));
  return areSiblings ? "diverged" : "unrelated";
}

/**
 * Returns how a copy relates to another cluster as a whole. The other cluster's log doesn't matter, only the
 * entry at which one cluster branched off from the other.
 */
export function compareWithCluster(copy: Copy, lineage: Lineage): Relation {
  return compareCopies(copy, { lineage, last: { term: Infinity, index: Infinity } });
}

/**
 * Finds the cluster `other` among the clusters that this copy's cluster has replaced, like `findAncestor`.
 * The returned `fork` (branch point) is clamped to the end of this copy's log.
 */
export function ancestorOfCopy({ lineage, last, committed }: Copy, other: Lineage): Ancestor | undefined {
  return findAncestor(
    { ancestors: clampAncestorForks(lineage, { ...last, revision: committed?.revision ?? 0 }) },
    other,
  );
}

/**
 * Returns the ancestors (replaced clusters), with each `fork` clamped to `end`, the end of a member's log. A
 * fork is the log entry at which a recovery branched off. Clamping is needed because a member can switch to
 * the recovered cluster before it has received the log up to the fork.
 */
export function clampAncestorForks({ ancestors }: Lineage, end: Fork): readonly Ancestor[] {
  // Raft terms keep rising through recoveries that continue the log, but are reset by a restore. So only the
  // forks (branch points) since the last restore can be compared with `end`.
  const isForkInCurrentLog = (index: number): boolean => ancestors.slice(0, index + 1).every(continuesLog);
  return ancestors.map((ancestor, index) => {
    const isBeyondEnd = isForkInCurrentLog(index) && ancestor.fork && compareLogEnds(end, ancestor.fork) < 0;
    return isBeyondEnd ? { ...ancestor, fork: end } : ancestor;
  });
}

/**
 * Compares two logs by Raft's up-to-date rule. The term comes first, because a deposed leader may have many
 * entries that were never committed.
 */
export function compareLogEnds(a: LogEnd, b: LogEnd): number {
  return a.term - b.term || a.index - b.index;
}

function compareLogs(copy: Copy, other: Copy): Relation {
  const logEndOrder = compareLogEnds(copy.last, other.last);
  const divergence = findDivergence(copy.changes, other.changes);
  if (logEndOrder === 0) return divergence?.isConflict === true ? "diverged" : "equal";
  const [newer, older] = logEndOrder > 0 ? [copy, other] : [other, copy];
  // In correct Raft, the newer log contains every committed entry of the older one. That can fail if a disk
  // was rolled back, and its member then helped to elect a leader.
  const hasOwnWrites = copy.hasOwnWrites === true || other.hasOwnWrites === true;
  const haveConflictingWrites =
    divergence === undefined
      ? hasOwnWrites
      : divergence.revision < endRevisionOf(older.changes!) &&
        (hasOwnWrites || divergence.revision <= (older.committed?.revision ?? 0));
  if (haveConflictingWrites || lacksCommitted(newer, older)) return "diverged";
  return logEndOrder > 0 ? "ahead" : "behind";
}

/** Whether the first copy lacks something that the second one knows to be committed. */
function lacksCommitted({ last, lacksEntry, changes }: Copy, { committed }: Copy): boolean {
  const { term, index = 0, revision = 0 } = committed ?? {};
  // Revisions are compared as well as indexes. Entries that change no key also lengthen a log, so a log can
  // be long enough and still lack the committed write.
  if (changes !== undefined && revision >= endRevisionOf(changes)) return true;
  return last.index < index || (index > 0 && term !== undefined && lacksEntry?.({ term, index }) === true);
}

/**
 * Whether a copy of a replaced cluster has log entries beyond the fork: the entry at which the recovered
 * cluster branched off. If the fork is unknown, the result is true.
 */
export function passesFork(
  { last, committed }: Pick<Copy, "last" | "committed">,
  { fork }: Pick<Ancestor, "fork">,
): boolean {
  return fork === undefined || compareLogEnds(last, fork) > 0 || (committed?.index ?? 0) > fork.index;
}
