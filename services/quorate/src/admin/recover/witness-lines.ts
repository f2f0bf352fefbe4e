import { hexId, messageOf, systemClock } from "@quorate/base";
import {
  awaitedRecovery,
  compareLogEnds,
  isSameCluster,
  type FoundData,
  type Survey,
} from "@quorate/lifecycle";
import { hasVote, includesMajority } from "@quorate/quorum";
import { openWitnessStore, WitnessStores, type ProgressNote } from "@quorate/witness";
import { timeText } from "../restore/point-notes";
import type { WitnessReading } from "./witness-reading";

type Chosen = Pick<FoundData, "name" | "memberId" | "revision" | "last" | "lineage">;

/** Says what the witness tells about a recovery from the chosen copy. */
export function witnessLines(chosen: FoundData, { members }: Survey, reading: WitnessReading): string[] {
  if (reading.objects.length === 0) return [];
  return [
    lossText(reading, chosen, members),
    "The recovered cluster has no witness, until its leader runs with --witness or you run `quorate witness set`.",
  ];
}

/** Deletes the objects, so that a former member that starts later can't serve alone. @returns Warnings. */
export async function deleteWitnessObjects(
  { witnessObjects = [] }: Survey,
  mayBeCopy: boolean,
): Promise<string[]> {
  if (mayBeCopy)
    return witnessObjects.map(
      (object) =>
        `Warning: ${object} is kept, because the original of these data may still need it. If there is no such cluster, delete it.`,
    );
  using stores = new WitnessStores({ clock: systemClock, open: openWitnessStore });
  const warnings: string[] = [];
  for (const object of witnessObjects)
    await stores.delete(object).catch((error: unknown) => {
      warnings.push(
        `Warning: ${object} can't be deleted: ${messageOf(error)}. Delete it, or a former member that doesn't reach this one may serve old data.`,
      );
    });
  return warnings;
}

/** Of the two objects of a joint configuration, the one with the worse news counts. Each half may have claimed one of them. */
export function lossText(
  { objects, notes: allNotes }: WitnessReading,
  chosen: Chosen,
  members: Survey["members"],
): string {
  const isOwn = (half: readonly bigint[]): boolean => half.some((id) => id === chosen.memberId);
  const claimed = objects.filter((one) => typeof one !== "string" && one.kind === "claimed");
  const found =
    claimed.find(({ half }) => !isOwn(half)) ??
    objects.find((one) => typeof one === "string" || one.kind === "missing") ??
    claimed[0] ??
    objects[0]!;
  const later = `every write after revision ${chosen.revision}`;
  if (awaitedRecovery(chosen.lineage, chosen.last) !== undefined)
    return `May be lost: ${later}. This copy has followed an earlier recovery, but got no entry since. It knows only the former cluster's object of the witness.`;
  if (typeof found === "string")
    return `May be lost: ${later}, if another voter has served alone. Another voter may even still run. The witness can't be read from here: ${found}.`;
  if (found.kind === "missing")
    return `May be lost: ${later}. The object of the witness is gone, so the voters may have gone on long after this copy.`;
  const nameOf = (id: bigint): string => members.find((member) => member.id === id)?.name ?? hexId(id);
  const notes = allNotes.filter((note) => isSameCluster(note, chosen.lineage));
  const ahead = notes.find(({ committed }) => compareLogEnds(committed, chosen.last) > 0);
  if (ahead !== undefined && (found.kind === "open" || isOwn(found.half)))
    return `LOST: ${later}. The witness says that ${nameOf(ahead.member)} had later writes at ${timeText(ahead.writtenAt)}, so ${chosen.name} has lagged, or its disk has gone back in time.`;
  // A majority needs no claim, and may even have changed to an object that this copy doesn't know.
  const doubt = areOthersMajority(chosen, members)
    ? ` But a majority may have gone on without ${chosen.name}, and its writes would be lost.`
    : "";
  if (found.kind === "open")
    return `The witness is open: no half has claimed it.${doubt} Half of the voters take over without a recovery, if they run with whole data and reach it.`;
  const names = found.half.map(nameOf).join(" and ");
  const [stop] = harmlessStops({ objects, notes }, chosen, members);
  if (stop !== undefined)
    return `No acknowledged write is missing: ${names} stopped in order at ${timeText(stop.writtenAt)}, and ${chosen.name} has every write until then. That holds unless ${names} ran again with an earlier release, or couldn't write to the witness.`;
  const since = found.claimedAt === undefined ? "" : ` since ${timeText(found.claimedAt)}`;
  return isOwn(found.half)
    ? `The witness says that ${names} served alone${since}. So the data of ${chosen.name} have those writes, unless its disk has gone back in time.${doubt}`
    : `LOST: ${later}. The witness says that ${names} served alone${since}, and only that half has those writes. Bring it back instead, if you can.`;
}

/** Returns the last notes of the half that has served alone, if it has stopped in order, and the chosen copy has all that it committed. */
export function harmlessStops(
  { objects, notes }: WitnessReading,
  chosen: Chosen,
  members: Survey["members"],
): ProgressNote[] {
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
