import { hexId } from "@quorate/base";
import { missingRecoveryEntry, compareLogEnds, isSameCluster } from "@quorate/lineage";
import { hasVote, includesMajority } from "@quorate/quorum";
import type { SurveyedCopy, Survey } from "../recovery";
import type { VoterNote, WitnessReading } from "./witness-reading";

type ChosenCopy = Pick<SurveyedCopy, "name" | "memberId" | "revision" | "last" | "lineage">;

/**
 * A claim in the witness store. Half of the voters have claimed the witness as a tie-breaker, which allowed
 * that half to serve without the other half.
 */
interface WitnessClaim {
  /** The names of the voters that have claimed the witness. */
  readonly half: readonly string[];
  readonly claimedAt: number | undefined;
}

/** What the witness shows about a recovery from the chosen copy. Times are in milliseconds since 1970. */
export type WitnessFinding =
  /**
   * The chosen member knows only an outdated object in the witness store. The member has switched to a
   * cluster that an earlier recovery created, but the object belongs to the cluster before that.
   */
  | { readonly kind: "outdated-object" }
  | { readonly kind: "unreadable"; readonly error: string }
  | { readonly kind: "missing" }
  | { readonly kind: "later-writes"; readonly member: string; readonly writtenAt: number }
  /**
   * Neither half of the voters has claimed the witness in order to serve alone. `areOthersMajority` is true
   * if the voters other than the chosen member are a majority. They can then serve without a claim, and may
   * even have switched to a witness object that the chosen copy doesn't know.
   */
  | { readonly kind: "open"; readonly areOthersMajority: boolean }
  | ({ readonly kind: "claimed-by-own-half"; readonly areOthersMajority: boolean } & WitnessClaim)
  | ({ readonly kind: "claimed-by-other-half" } & WitnessClaim)
  /**
   * The other half of the voters has served alone, and has then shut down cleanly. It took no write that the
   * chosen copy lacks.
   */
  | { readonly kind: "stopped-without-writes"; readonly half: readonly string[]; readonly stoppedAt: number };

/**
 * Works out what the witness store shows about writes that a recovery from the chosen copy would lose. During
 * a joint Raft configuration there are two witness objects, and each may have been claimed by a different
 * half of the voters. The object that shows the greater loss counts.
 *
 * @returns `undefined` if the cluster has no witness.
 */
export function evaluateWitness(
  { objects, notes: allNotes }: WitnessReading,
  chosen: ChosenCopy,
  members: Survey["members"],
): WitnessFinding | undefined {
  const includesChosenMember = (half: readonly bigint[]): boolean =>
    half.some((id) => id === chosen.memberId);
  const claimedObjects = objects.filter((object) => typeof object !== "string" && object.kind === "claimed");
  const objectWithGreatestLoss =
    claimedObjects.find(({ half }) => !includesChosenMember(half)) ??
    objects.find((object) => typeof object === "string" || object.kind === "missing") ??
    claimedObjects[0] ??
    objects[0];
  if (objectWithGreatestLoss === undefined) return undefined;
  if (missingRecoveryEntry(chosen.lineage, chosen.last) !== undefined) return { kind: "outdated-object" };
  if (typeof objectWithGreatestLoss === "string")
    return { kind: "unreadable", error: objectWithGreatestLoss };
  if (objectWithGreatestLoss.kind === "missing") return { kind: "missing" };
  const nameOf = (id: bigint): string => members.find((member) => member.id === id)?.name ?? hexId(id);
  const progressNotes = allNotes.filter((note) => isSameCluster(note, chosen.lineage));
  const noteAheadOfChosen = progressNotes.find(({ committed }) => compareLogEnds(committed, chosen.last) > 0);
  if (
    noteAheadOfChosen !== undefined &&
    (objectWithGreatestLoss.kind === "open" || includesChosenMember(objectWithGreatestLoss.half))
  )
    return {
      kind: "later-writes",
      member: nameOf(noteAheadOfChosen.member),
      writtenAt: noteAheadOfChosen.writtenAt,
    };
  const majorityRisk = { areOthersMajority: areOthersMajority(chosen, members) };
  if (objectWithGreatestLoss.kind === "open") return { kind: "open", ...majorityRisk };
  const claimingMemberNames = objectWithGreatestLoss.half.map(nameOf);
  const [cleanStopNote] = findCleanStopNotes({ objects, notes: progressNotes }, chosen, members);
  if (cleanStopNote !== undefined)
    return { kind: "stopped-without-writes", half: claimingMemberNames, stoppedAt: cleanStopNote.writtenAt };
  const { claimedAt } = objectWithGreatestLoss;
  return includesChosenMember(objectWithGreatestLoss.half)
    ? { kind: "claimed-by-own-half", half: claimingMemberNames, claimedAt, ...majorityRisk }
    : { kind: "claimed-by-other-half", half: claimingMemberNames, claimedAt };
}

export function provesLoss(finding: WitnessFinding | undefined): boolean {
  return finding?.kind === "later-writes" || finding?.kind === "claimed-by-other-half";
}

/**
 * Checks whether the half of the voters that served alone has shut down cleanly, with no committed entry that
 * the chosen copy lacks. If so, returns the final progress notes that these voters wrote to the witness
 * store. Otherwise returns an empty list.
 */
export function findCleanStopNotes(
  { objects, notes }: WitnessReading,
  chosen: ChosenCopy,
  members: Survey["members"],
): VoterNote[] {
  const [witnessObject] = objects;
  // The progress notes of one half of the voters prove that nothing is lost only if nobody else could commit
  // entries. That is not certain if a majority could commit without the witness, or if a joint configuration
  // has a second witness object.
  if (
    typeof witnessObject !== "object" ||
    witnessObject.kind !== "claimed" ||
    objects.length > 1 ||
    areOthersMajority(chosen, members)
  )
    return [];
  const cleanStopNotes = notes.filter(
    (note) =>
      note.isStopped &&
      note.member !== chosen.memberId &&
      witnessObject.half.includes(note.member) &&
      isSameCluster(note, chosen.lineage) &&
      compareLogEnds(note.committed, chosen.last) <= 0,
  );
  return cleanStopNotes.length === witnessObject.half.length ? cleanStopNotes : [];
}

function areOthersMajority({ memberId }: ChosenCopy, members: Survey["members"]): boolean {
  return includesMajority(members.filter(hasVote), ({ id }) => id !== memberId);
}
