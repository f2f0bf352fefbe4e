import { hexId } from "@quorate/base";
import { missingRecoveryEntry, compareLogEnds, isSameCluster } from "@quorate/lineage";
import { hasVote, includesMajority } from "@quorate/quorum";
import type { SurveyedCopy, Survey } from "../recovery";
import type { VoterNote, WitnessReading } from "./witness-reading";

type ChosenCopy = Pick<SurveyedCopy, "name" | "memberId" | "revision" | "last" | "lineage">;

/** The half of the voters that has claimed the witness, and so has served alone. */
interface WitnessClaim {
  readonly half: readonly string[];
  readonly claimedAt: number | undefined;
}

/** What the witness shows about a recovery from the chosen copy. Times are in milliseconds since 1970. */
export type WitnessFinding =
  /** The copy has followed an earlier recovery, and knows only the witness key of the cluster before it. */
  | { readonly kind: "outdated-object" }
  | { readonly kind: "unreadable"; readonly error: string }
  | { readonly kind: "missing" }
  | { readonly kind: "later-writes"; readonly member: string; readonly writtenAt: number }
  /**
   * No half has claimed the witness. But a majority needs no claim, and may even have switched to a witness
   * key that this copy doesn't know.
   */
  | { readonly kind: "open"; readonly areOthersMajority: boolean }
  | ({ readonly kind: "claimed-by-own-half"; readonly areOthersMajority: boolean } & WitnessClaim)
  | ({ readonly kind: "claimed-by-other-half" } & WitnessClaim)
  /** The other half has served alone, and has shut down cleanly without a write that the copy lacks. */
  | { readonly kind: "stopped-without-writes"; readonly half: readonly string[]; readonly stoppedAt: number };

/**
 * Works out what the witness shows about a recovery from the chosen copy. A joint configuration has two
 * witness objects, and each half may have claimed one. The one that shows the greater loss counts.
 *
 * @returns `undefined` if the cluster has no witness.
 */
export function evaluateWitness(
  { objects, notes: allNotes }: WitnessReading,
  chosen: ChosenCopy,
  members: Survey["members"],
): WitnessFinding | undefined {
  const isOwn = (half: readonly bigint[]): boolean => half.some((id) => id === chosen.memberId);
  const claimed = objects.filter((object) => typeof object !== "string" && object.kind === "claimed");
  const worstObject =
    claimed.find(({ half }) => !isOwn(half)) ??
    objects.find((object) => typeof object === "string" || object.kind === "missing") ??
    claimed[0] ??
    objects[0];
  if (worstObject === undefined) return undefined;
  if (missingRecoveryEntry(chosen.lineage, chosen.last) !== undefined) return { kind: "outdated-object" };
  if (typeof worstObject === "string") return { kind: "unreadable", error: worstObject };
  if (worstObject.kind === "missing") return { kind: "missing" };
  const nameOf = (id: bigint): string => members.find((member) => member.id === id)?.name ?? hexId(id);
  const notes = allNotes.filter((note) => isSameCluster(note, chosen.lineage));
  const noteAhead = notes.find(({ committed }) => compareLogEnds(committed, chosen.last) > 0);
  if (noteAhead !== undefined && (worstObject.kind === "open" || isOwn(worstObject.half)))
    return { kind: "later-writes", member: nameOf(noteAhead.member), writtenAt: noteAhead.writtenAt };
  const majorityRisk = { areOthersMajority: areOthersMajority(chosen, members) };
  if (worstObject.kind === "open") return { kind: "open", ...majorityRisk };
  const half = worstObject.half.map(nameOf);
  const [stop] = findCleanStopNotes({ objects, notes }, chosen, members);
  if (stop !== undefined) return { kind: "stopped-without-writes", half, stoppedAt: stop.writtenAt };
  const { claimedAt } = worstObject;
  return isOwn(worstObject.half)
    ? { kind: "claimed-by-own-half", half, claimedAt, ...majorityRisk }
    : { kind: "claimed-by-other-half", half, claimedAt };
}

export function provesLoss(finding: WitnessFinding | undefined): boolean {
  return finding?.kind === "later-writes" || finding?.kind === "claimed-by-other-half";
}

/**
 * Returns the last witness notes of the half that has served alone, if it has shut down cleanly, and the
 * chosen copy has all that it committed.
 */
export function findCleanStopNotes(
  { objects, notes }: WitnessReading,
  chosen: ChosenCopy,
  members: Survey["members"],
): VoterNote[] {
  const [object] = objects;
  // A half's notes say nothing of what a majority has committed, nor of the other object of a joint
  // configuration.
  if (
    typeof object !== "object" ||
    object.kind !== "claimed" ||
    objects.length > 1 ||
    areOthersMajority(chosen, members)
  )
    return [];
  const stops = notes.filter(
    (note) =>
      note.isStopped &&
      note.member !== chosen.memberId &&
      object.half.includes(note.member) &&
      isSameCluster(note, chosen.lineage) &&
      compareLogEnds(note.committed, chosen.last) <= 0,
  );
  return stops.length === object.half.length ? stops : [];
}

function areOthersMajority({ memberId }: ChosenCopy, members: Survey["members"]): boolean {
  return includesMajority(members.filter(hasVote), ({ id }) => id !== memberId);
}
