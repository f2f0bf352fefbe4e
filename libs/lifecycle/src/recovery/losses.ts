/**
 * Works out which writes of one copy (a member's data or a backup) would be lost in a recovery from another
 * copy.
 *
 * Choosing the copy with the newest log does not always avoid a loss. If disks were rolled back to an earlier
 * state, several copies may each have acknowledged writes that the others lack. And a backup may come from a
 * different cluster than the data directories. So the chosen copy is compared with every other copy. The
 * result names revisions only as far as they are proven, and says so where they can't be known.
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

/**
 * The writes that another copy has and the chosen copy lacks. The lost range always ends at the other copy's
 * last revision.
 */
export type Loss =
  /**
   * Acknowledged writes are lost, starting at `fromRevision`. If `isFromRevisionExact` is false, the loss may
   * start at a later revision. If `fromRevision` is `undefined`, the start is unknown.
   */
  | {
      readonly kind: "acknowledged";
      readonly fromRevision: number | undefined;
      readonly isFromRevisionExact: boolean;
    }
  /** A deposed leader wrote these revisions, and by Raft's rules no majority had them. */
  | { readonly kind: "unacknowledged"; readonly fromRevision: number }
  /**
   * The other copy belongs to a newer cluster, which a recovery created to replace the chosen copy's cluster.
   */
  | { readonly kind: "successor" }
  | { readonly kind: "unrelated" };

/** Returns which writes of `other` are lost if `chosen` becomes the cluster, or `undefined` if none are. */
export function computeLoss(other: SurveyedCopy, chosen: SurveyedCopy): Loss | undefined {
  const relation = compareCopies(other, chosen);
  if (relation === "unrelated") return { kind: "unrelated" };
  if ((relation === "behind" || relation === "equal") && mayPrecedeRestore(chosen, other))
    return { kind: "acknowledged", fromRevision: undefined, isFromRevisionExact: false };
  if (isSameCluster(other.lineage, chosen.lineage)) return lossInOneCluster(other, chosen, relation);
  if (findAncestor(other.lineage, chosen.lineage) !== undefined) return { kind: "successor" };
  if (relation === "behind") return undefined;
  // The first lost revision is not known exactly. `fork.revision` is the last revision that was known to be
  // committed at the recovery. But the recovery also kept later log entries, so the recovered cluster may
  // have later revisions too.
  const fork = ancestorOfCopy(chosen, other.lineage)?.fork;
  const hasOnlyClusterWrites = other.hasOwnWrites !== true;
  return {
    kind: "acknowledged",
    fromRevision: fork && hasOnlyClusterWrites ? fork.revision + 1 : undefined,
    isFromRevisionExact: false,
  };
}

function lossInOneCluster(other: SurveyedCopy, chosen: SurveyedCopy, relation: Relation): Loss | undefined {
  const divergence = findDivergence(other.changes, chosen.changes);
  // Normally the newer log has at least as many revisions as any other member has committed. It can have
  // fewer only if disks were rolled back to an earlier state.
  const isFullyApplied = (chosen.unappliedEntries ?? 0) === 0 && chosen.mayHaveLongerLog !== true;
  const lacksCommittedRevisions = isFullyApplied && (other.committed?.revision ?? 0) > chosen.revision;
  if ((relation === "behind" || relation === "equal") && lacksCommittedRevisions)
    return { kind: "acknowledged", fromRevision: undefined, isFromRevisionExact: false };
  if (relation === "behind" || relation === "equal") {
    // A cluster that was just recovered has no hashes of recent revisions to compare. In that case, the
    // revisions after its last one count as missing.
    const fromRevision =
      divergence?.revision ?? (chosen.changes && other.changes ? chosen.revision + 1 : Infinity);
    return fromRevision <= other.revision ? { kind: "unacknowledged", fromRevision } : undefined;
  }
  if (divergence?.isFirst === true)
    return { kind: "acknowledged", fromRevision: divergence.revision, isFromRevisionExact: true };
  if (divergence !== undefined || relation === "diverged")
    return { kind: "acknowledged", fromRevision: undefined, isFromRevisionExact: false };
  // The chosen log is a prefix of the other log, unless it ends in an earlier term. In that case its last
  // entries may never have been committed, and only its committed revisions are certainly shared.
  const isPrefix = chosen.last.term === other.last.term && chosen.mayHaveLongerLog !== true;
  const lastSharedRevision = isPrefix ? chosen.revision : chosen.committed?.revision;
  const isFromRevisionExact = lastSharedRevision === chosen.revision && (chosen.unappliedEntries ?? 0) === 0;
  return {
    kind: "acknowledged",
    fromRevision: lastSharedRevision === undefined ? undefined : lastSharedRevision + 1,
    isFromRevisionExact,
  };
}
