import {
  ancestorIn,
  continuesLog,
  isSameCluster,
  type Ancestor,
  type Lineage,
  type LogEnd,
  type Fork,
} from "./lineage";
import { endOf, partingOf, type RecentChanges } from "./recent-changes";

/** The data of a member, or a backup. */
export interface Copy {
  readonly lineage: Lineage;
  /** The last entry of its log. */
  readonly last: LogEnd;
  /** An entry that it knows to be committed. */
  readonly committed?: (Pick<LogEnd, "index"> & Partial<LogEnd & { readonly revision: number }>) | undefined;
  /** Only a stopped member's data can be read for them. */
  readonly changes?: RecentChanges | undefined;
  /** Its member has met a leader that lacks entries which it knows to be committed. */
  readonly hasOwnWrites?: boolean | undefined;
  /** Whether its log certainly lacks an entry. Only an open log can tell; the others are judged by their ends. */
  readonly lacks?: (entry: LogEnd) => boolean;
}

/**
 * How one copy relates to another.
 * - "ahead": it has every acknowledged write of the other one. "behind" is the reverse.
 * - "diverged": they have a common past, but each may have acknowledged writes that the other lacks.
 * - "unrelated": no common past is known.
 */
export type Relation = "ahead" | "behind" | "equal" | "diverged" | "unrelated";

/** Returns how `one` relates to `other`. */
export function compareCopies(one: Copy, other: Copy): Relation {
  if (isSameCluster(one.lineage, other.lineage)) return compareLogs(one, other);
  const replaced = ancestorOfCopy(other, one.lineage);
  if (replaced !== undefined) return passesFork(one, replaced) ? "diverged" : "behind";
  const replacing = ancestorOfCopy(one, other.lineage);
  if (replacing !== undefined) return passesFork(other, replacing) ? "diverged" : "ahead";
  const areSiblings = one.lineage.ancestors.some((ancestor) => ancestorIn(other.lineage, ancestor));
  return areSiblings ? "diverged" : "unrelated";
}

/** Returns how a copy relates to another cluster. The log of that cluster doesn't matter, only where it has branched off. */
export function compareWithCluster(copy: Copy, lineage: Lineage): Relation {
  return compareCopies(copy, { lineage, last: { term: Infinity, index: Infinity } });
}

/** Like `ancestorIn`, with the fork as far as this copy has it. */
export function ancestorOfCopy({ lineage, last, committed }: Copy, other: Lineage): Ancestor | undefined {
  return ancestorIn(
    { ancestors: ancestorsUpTo(lineage, { ...last, revision: committed?.revision ?? 0 }) },
    other,
  );
}

/** A member follows a recovery before it has the whole log of the source. Until then, its own `end` is where it leaves the former cluster. */
export function ancestorsUpTo({ ancestors }: Lineage, end: Fork): readonly Ancestor[] {
  // The terms count on through recoveries in place, but begin anew where a copy is restored.
  const isInLog = (at: number): boolean => ancestors.slice(0, at + 1).every(continuesLog);
  return ancestors.map((one, at) =>
    isInLog(at) && one.fork && compareLogEnds(end, one.fork) < 0 ? { ...one, fork: end } : one,
  );
}

/** Orders logs as Raft's elections do. The term comes first, because a deposed leader may have many entries that never counted. */
export function compareLogEnds(one: LogEnd, other: LogEnd): number {
  return one.term - other.term || one.index - other.index;
}

function compareLogs(one: Copy, other: Copy): Relation {
  const order = compareLogEnds(one.last, other.last);
  const parting = partingOf(one.changes, other.changes);
  if (order === 0) return parting?.isConflict === true ? "diverged" : "equal";
  const [newer, older] = order > 0 ? [one, other] : [other, one];
  // Raft rules all of this out. It happens if a disk went back in time, and its member helped to elect a leader.
  const hasOwnWrites = one.hasOwnWrites === true || other.hasOwnWrites === true;
  const isContradicted =
    parting === undefined
      ? hasOwnWrites
      : parting.revision < endOf(older.changes!) &&
        (hasOwnWrites || parting.revision <= (older.committed?.revision ?? 0));
  if (isContradicted || lacksCommitted(newer, older)) return "diverged";
  return order > 0 ? "ahead" : "behind";
}

function lacksCommitted({ last, lacks, changes }: Copy, { committed }: Copy): boolean {
  const { term, index = 0, revision = 0 } = committed ?? {};
  // A log may be as long as the other one by entries that change no key.
  if (changes !== undefined && revision >= endOf(changes)) return true;
  return last.index < index || (index > 0 && term !== undefined && lacks?.({ term, index }) === true);
}

/**
 * Whether a copy of a replaced cluster goes beyond the fork, the entry from which its successor was recovered. If the fork is unknown, the
 * copy is assumed to go beyond it.
 */
export function passesFork(
  { last, committed }: Pick<Copy, "last" | "committed">,
  { fork }: Pick<Ancestor, "fork">,
): boolean {
  return fork === undefined || compareLogEnds(last, fork) > 0 || (committed?.index ?? 0) > fork.index;
}
