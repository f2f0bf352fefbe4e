/**
 * Works out what one copy has, and a recovery from another copy would lose.
 *
 * The copy with the newest log is not always enough. Disks that went back in time leave copies that each have
 * acknowledged writes of their own, and a backup may be of another cluster than the directories beside it. So
 * the chosen copy is compared with every other one. The result names revisions only as far as they are
 * proven, and says so where they can't be known.
 */
import {
  findAncestor,
  ancestorOfCopy,
  compareCopies,
  isSameCluster,
  findDivergence,
  type Relation,
} from "@quorate/lineage";
import { mayPrecedeRestore } from "./rank-copies";
import type { SurveyedCopy } from "./survey";

/** The writes that one copy has, and the chosen copy lacks. They end with the last revision of that copy. */
export type Loss =
  /**
   * `isExact` is false if the loss may also begin later. `fromRevision` is `undefined` if it may begin
   * anywhere.
   */
  | { readonly kind: "acknowledged"; readonly fromRevision: number | undefined; readonly isExact: boolean }
  /** A deposed leader wrote these revisions, and by Raft's rules no majority had them. */
  | { readonly kind: "unacknowledged"; readonly fromRevision: number }
  /** The copy is of a cluster that has replaced the chosen one. */
  | { readonly kind: "successor" }
  | { readonly kind: "unrelated" };

/** Returns which writes of `other` are lost if `chosen` becomes the cluster, or `undefined` if none are. */
export function computeLoss(other: SurveyedCopy, chosen: SurveyedCopy): Loss | undefined {
  const relation = compareCopies(other, chosen);
  if (relation === "unrelated") return { kind: "unrelated" };
  if ((relation === "behind" || relation === "equal") && mayPrecedeRestore(chosen, other))
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  if (isSameCluster(other.lineage, chosen.lineage)) return lossInOneCluster(other, chosen, relation);
  if (findAncestor(other.lineage, chosen.lineage) !== undefined) return { kind: "successor" };
  if (relation === "behind") return undefined;
  // The recovered cluster has also kept the entries that its source didn't know to be committed, so it may
  // have more than the fork says.
  const fork = ancestorOfCopy(chosen, other.lineage)?.fork;
  const hasOnlyClusterWrites = other.hasOwnWrites !== true;
  return {
    kind: "acknowledged",
    fromRevision: fork && hasOnlyClusterWrites ? fork.revision + 1 : undefined,
    isExact: false,
  };
}

function lossInOneCluster(other: SurveyedCopy, chosen: SurveyedCopy, relation: Relation): Loss | undefined {
  const divergence = findDivergence(other.changes, chosen.changes);
  // Only after disks have gone back in time does the newer log have fewer revisions than another member has
  // applied.
  const isFullyApplied = (chosen.unappliedEntries ?? 0) === 0 && chosen.mayHaveLongerLog !== true;
  const lacksRevisions = isFullyApplied && (other.committed?.revision ?? 0) > chosen.revision;
  if ((relation === "behind" || relation === "equal") && lacksRevisions)
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  if (relation === "behind" || relation === "equal") {
    // A cluster that was just recovered has no changes to compare, but its last revision still tells what it
    // lacks.
    const fromRevision =
      divergence?.revision ?? (chosen.changes && other.changes ? chosen.revision + 1 : Infinity);
    return fromRevision <= other.revision ? { kind: "unacknowledged", fromRevision } : undefined;
  }
  if (divergence?.isFirst === true)
    return { kind: "acknowledged", fromRevision: divergence.revision, isExact: true };
  if (divergence !== undefined || relation === "diverged")
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  // The chosen log is a prefix of the other one, except for entries of an earlier term that were never
  // committed.
  const isPrefix = chosen.last.term === other.last.term && chosen.mayHaveLongerLog !== true;
  const lastSharedRevision = isPrefix ? chosen.revision : chosen.committed?.revision;
  const isExact = lastSharedRevision === chosen.revision && (chosen.unappliedEntries ?? 0) === 0;
  return {
    kind: "acknowledged",
    fromRevision: lastSharedRevision === undefined ? undefined : lastSharedRevision + 1,
    isExact,
  };
}
