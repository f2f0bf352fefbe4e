import { hexId, messageOf, systemClock } from "@quorate/base";
import type { FoundData, Survey } from "@quorate/lifecycle";
import { openWitnessStore, WitnessStores, type StoredObject } from "@quorate/witness";
import { timeText } from "../restore/point-notes";

/** Reads the objects of the witness, and says what they tell about a recovery from the chosen copy. */
export async function witnessLines(
  chosen: FoundData,
  { witnessObjects = [], members }: Survey,
): Promise<string[]> {
  if (witnessObjects.length === 0) return [];
  using stores = new WitnessStores({ clock: systemClock, open: openWitnessStore });
  const all = await Promise.all(
    witnessObjects.map((object) =>
      stores.at(object, (store, name, signal) => store.read(name, signal)).catch(messageOf),
    ),
  );
  // An open object says nothing while the other one of a joint configuration is claimed.
  const telling = all.filter((found) => typeof found === "string" || found.kind !== "open");
  return [
    ...new Set((telling.length > 0 ? telling : all).map((found) => lossText(found, chosen, members))),
    "The recovered cluster has no witness, until its leader runs with --witness or you run `quorate witness set`.",
  ];
}

/** Deletes the objects, so that a former member that starts later can't serve alone. @returns Warnings. */
export async function deleteWitnessObjects({ witnessObjects = [] }: Survey): Promise<string[]> {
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

/** @param found The object, or why it can't be read. */
export function lossText(
  found: StoredObject | string,
  chosen: Pick<FoundData, "name" | "memberId" | "revision">,
  members: Survey["members"],
): string {
  const later = `every write after revision ${chosen.revision}`;
  if (typeof found === "string")
    return `May be lost: ${later}, if another voter has served alone. The witness can't be read from here: ${found}.`;
  if (found.kind === "missing")
    return `May be lost: ${later}. The object of the witness is gone, so the voters may have gone on long after this copy.`;
  if (found.kind === "open")
    return "The witness is open: no half has served alone. Half of the voters take over without a recovery, if they run with whole data and reach it.";
  const names = found.half
    .map((id) => members.find((member) => member.id === id)?.name ?? hexId(id))
    .join(" and ");
  const since = found.claimedAt === undefined ? "" : ` since ${timeText(found.claimedAt)}`;
  return chosen.memberId !== undefined && found.half.includes(chosen.memberId)
    ? `The witness says that ${names} served alone${since}. So the data of ${chosen.name} have those writes, unless its disk has gone back in time.`
    : `LOST: ${later}. The witness says that ${names} served alone${since}, and only that half has those writes. Bring it back instead, if you can.`;
}
