import { hexId } from "@quorate/base";
import { awaitedRecovery, compareLogEnds, isSameCluster } from "@quorate/lineage";
import { hasVote, includesMajority } from "@quorate/quorum";
import type { FoundData, Survey } from "../recovery";
import type { VoterNote, WitnessReading } from "./witness-reading";

type Chosen = Pick<FoundData, "name" | "memberId" | "revision" | "last" | "lineage">;

/** The half of the voters that has claimed the witness, and so has served alone. */
interface Claimed {
  readonly half: readonly string[];
  readonly claimedAt: number | undefined;
}

/** What the witness tells about a recovery from the chosen copy. Times are in milliseconds since 1970. */
export type WitnessFinding =
  /** The copy has followed an earlier recovery, and knows only the object of the cluster before it. */
  | { readonly kind: "outdated-object" }
  | { readonly kind: "unreadable"; readonly error: string }
  | { readonly kind: "missing" }
  | { readonly kind: "later-writes"; readonly member: string; readonly writtenAt: number }
  /** A majority needs no claim, and may even have changed to an object that this copy doesn't know. */
  | { readonly kind: "open"; readonly areOthersMajority: boolean }
  | ({ readonly kind: "claimed-by-own-half"; readonly areOthersMajority: boolean } & Claimed)
  | ({ readonly kind: "claimed-by-other-half" } & Claimed)
  /** The other half has served alone, and has stopped in order without a write that the copy lacks. */
  | { readonly kind: "stopped-without-writes"; readonly half: readonly string[]; readonly stoppedAt: number };

/**
 * Of the two objects of a joint configuration, the one with the worse news counts. Each half may have claimed one of them.
 *
 * @returns `undefined` if the cluster has no witness.
 */
export function judgeWitness(
  { objects, notes: allNotes }: WitnessReading,
  chosen: Chosen,
  members: Survey["members"],
): WitnessFinding | undefined {
  const isOwn = (half: readonly bigint[]): boolean => half.some((id) => id === chosen.memberId);
  const claimed = objects.filter((one) => typeof one !== "string" && one.kind === "claimed");
  const found =
    claimed.find(({ half }) => !isOwn(half)) ??
    objects.find((one) => typeof one === "string" || one.kind === "missing") ??
    claimed[0] ??
    objects[0];
  if (found === undefined) return undefined;
  if (awaitedRecovery(chosen.lineage, chosen.last) !== undefined) return { kind: "outdated-object" };
  if (typeof found === "string") return { kind: "unreadable", error: found };
  if (found.kind === "missing") return { kind: "missing" };
  const nameOf = (id: bigint): string => members.find((member) => member.id === id)?.name ?? hexId(id);
  const notes = allNotes.filter((note) => isSameCluster(note, chosen.lineage));
  const ahead = notes.find(({ committed }) => compareLogEnds(committed, chosen.last) > 0);
  if (ahead !== undefined && (found.kind === "open" || isOwn(found.half)))
    return { kind: "later-writes", member: nameOf(ahead.member), writtenAt: ahead.writtenAt };
  const doubt = { areOthersMajority: areOthersMajority(chosen, members) };
  if (found.kind === "open") return { kind: "open", ...doubt };
  const half = found.half.map(nameOf);
  const [stop] = harmlessStops({ objects, notes }, chosen, members);
  if (stop !== undefined) return { kind: "stopped-without-writes", half, stoppedAt: stop.writtenAt };
  const { claimedAt } = found;
  return isOwn(found.half)
    ? { kind: "claimed-by-own-half", half, claimedAt, ...doubt }
    : { kind: "claimed-by-other-half", half, claimedAt };
}

export function provesLoss(finding: WitnessFinding | undefined): boolean {
  return finding?.kind === "later-writes" || finding?.kind === "claimed-by-other-half";
}

/** Returns the last notes of the half that has served alone, if it has stopped in order, and the chosen copy has all that it committed. */
export function harmlessStops(
  { objects, notes }: WitnessReading,
  chosen: Chosen,
  members: Survey["members"],
): VoterNote[] {
  const [object] = objects;
  // A half's notes say nothing of what a majority has committed, nor of the other object of a joint configuration.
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

function areOthersMajority({ memberId }: Chosen, members: Survey["members"]): boolean {
  return includesMajority(members.filter(hasVote), ({ id }) => id !== memberId);
}
