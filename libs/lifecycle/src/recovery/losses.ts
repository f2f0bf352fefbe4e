/**
 * Works out what one copy has, and a recovery from another copy would lose.
 *
 * The copy with the newest log is not always enough. Disks that went back in time leave copies that each have acknowledged writes of their
 * own, and a backup may be of another cluster than the directories beside it. So the chosen copy is compared with every other one. The result
 * names revisions only as far as they are proven, and says so where they can't be known.
 */
import {
  ancestorIn,
  ancestorOfCopy,
  compareCopies,
  isSameCluster,
  partingOf,
  type Relation,
} from "@quorate/lineage";
import { mayPrecedeRestore } from "./rank-copies";
import type { FoundData } from "./survey";

/** What one copy has, and the chosen copy lacks. It ends with the last revision of that copy. */
export type Loss =
  /** `isExact` is false if the loss may also begin later. `fromRevision` is `undefined` if it may begin anywhere. */
  | { readonly kind: "acknowledged"; readonly fromRevision: number | undefined; readonly isExact: boolean }
  /** A deposed leader wrote them, and by Raft's rules no majority had them. */
  | { readonly kind: "unacknowledged"; readonly fromRevision: number }
  /** The copy is of a cluster that has replaced the chosen one. */
  | { readonly kind: "successor" }
  | { readonly kind: "unrelated" };

/** Returns what is lost of `other` if `chosen` becomes the cluster. `undefined`: nothing. */
export function lossOf(other: FoundData, chosen: FoundData): Loss | undefined {
  const relation = compareCopies(other, chosen);
  if (relation === "unrelated") return { kind: "unrelated" };
  if ((relation === "behind" || relation === "equal") && mayPrecedeRestore(chosen, other))
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  if (isSameCluster(other.lineage, chosen.lineage)) return lossInOneCluster(other, chosen, relation);
  if (ancestorIn(other.lineage, chosen.lineage) !== undefined) return { kind: "successor" };
  if (relation === "behind") return undefined;
  // The recovered cluster has also kept the entries that its source didn't know to be committed, so it may have more than the fork says.
  const fork = ancestorOfCopy(chosen, other.lineage)?.fork;
  const isSound = other.hasOwnWrites !== true;
  return {
    kind: "acknowledged",
    fromRevision: fork && isSound ? fork.revision + 1 : undefined,
    isExact: false,
  };
}

function lossInOneCluster(other: FoundData, chosen: FoundData, relation: Relation): Loss | undefined {
  const parting = partingOf(other.changes, chosen.changes);
  // Only after disks have gone back in time does the newer log have fewer revisions than another member has applied.
  const isWhole = (chosen.unappliedEntries ?? 0) === 0 && chosen.mayHaveMore !== true;
  const lacksRevisions = isWhole && (other.committed?.revision ?? 0) > chosen.revision;
  if ((relation === "behind" || relation === "equal") && lacksRevisions)
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  if (relation === "behind" || relation === "equal") {
    // A cluster that was just recovered has no changes to compare, but its last revision still tells what it lacks.
    const fromRevision =
      parting?.revision ?? (chosen.changes && other.changes ? chosen.revision + 1 : Infinity);
    return fromRevision <= other.revision ? { kind: "unacknowledged", fromRevision } : undefined;
  }
  if (parting?.isFirst === true)
    return { kind: "acknowledged", fromRevision: parting.revision, isExact: true };
  if (parting !== undefined || relation === "diverged")
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  // The chosen log is a beginning of the other one, except for entries of an earlier term that were never committed.
  const isBeginning = chosen.last.term === other.last.term && chosen.mayHaveMore !== true;
  const shared = isBeginning ? chosen.revision : chosen.committed?.revision;
  const isExact = shared === chosen.revision && (chosen.unappliedEntries ?? 0) === 0;
  return { kind: "acknowledged", fromRevision: shared === undefined ? undefined : shared + 1, isExact };
}
