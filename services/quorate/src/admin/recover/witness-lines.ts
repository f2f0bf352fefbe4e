import { hexId, messageOf } from "@quorate/base";
import type { FoundData, Survey } from "@quorate/lifecycle";
import { openWitnessStore, splitObjectAddress, type StoredObject } from "@quorate/witness";
import { timeText } from "../restore/point-notes";

const READ_MS = 10_000;

/** Reads the object of the witness, and says what it tells about a recovery from the chosen copy. */
export async function witnessLines(chosen: FoundData, { witnessObject, members }: Survey): Promise<string[]> {
  if (witnessObject === undefined) return [];
  const found = await readObject(witnessObject).catch(messageOf);
  return [
    lossText(found, chosen, members),
    "The recovered cluster has no witness, until its leader runs with --witness or you run `quorate witness set`.",
  ];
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

async function readObject(object: string): Promise<StoredObject> {
  const { store: address, name } = splitObjectAddress(object);
  await using store = await openWitnessStore(address);
  return await store.read(name, AbortSignal.timeout(READ_MS));
}
