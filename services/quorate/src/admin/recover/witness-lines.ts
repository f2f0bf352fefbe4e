import { messageOf, systemClock } from "@quorate/base";
import type { SurveyedCopy, Survey, WitnessFinding } from "@quorate/lifecycle";
import { openWitnessStore, WitnessStores } from "@quorate/witness";
import { timeText } from "../../terminal/time-text";

type ChosenCopy = Pick<SurveyedCopy, "name" | "revision">;

export function witnessLines(finding: WitnessFinding | undefined, chosen: ChosenCopy): string[] {
  if (finding === undefined) return [];
  return [
    findingText(finding, chosen),
    "The recovered cluster has no witness, until its leader runs with --witness or you run `quorate witness set`.",
  ];
}

export function findingText(finding: WitnessFinding, { name, revision }: ChosenCopy): string {
  const laterWrites = `every write after revision ${revision}`;
  const names = "half" in finding ? finding.half.join(" and ") : "";
  const since =
    "claimedAt" in finding && finding.claimedAt !== undefined ? ` since ${timeText(finding.claimedAt)}` : "";
  const caveat =
    "areOthersMajority" in finding && finding.areOthersMajority
      ? ` But a majority may have gone on without ${name}, and its writes would be lost.`
      : "";
  switch (finding.kind) {
    case "outdated-object":
      return `May be lost: ${laterWrites}. This copy has followed an earlier recovery, but got no entry since. It knows only the former cluster's object of the witness.`;
    case "unreadable":
      return `May be lost: ${laterWrites}, if another voter has served alone. Another voter may even still run. The witness can't be read from here: ${finding.error}.`;
    case "missing":
      return `May be lost: ${laterWrites}. The object of the witness is gone, so the voters may have gone on long after this copy.`;
    case "later-writes":
      return `LOST: ${laterWrites}. The witness says that ${finding.member} had later writes at ${timeText(finding.writtenAt)}, so ${name} has lagged, or its disk has gone back in time.`;
    case "open":
      return `The witness is open: no half has claimed it.${caveat} Half of the voters take over without a recovery, if they run with whole data and reach it.`;
    case "stopped-without-writes":
      return `No acknowledged write is missing: ${names} stopped in order at ${timeText(finding.stoppedAt)}, and ${name} has every write until then. That holds unless ${names} ran again and couldn't write to the witness.`;
    case "claimed-by-own-half":
      return `The witness says that ${names} served alone${since}. So the data of ${name} have those writes, unless its disk has gone back in time.${caveat}`;
    case "claimed-by-other-half":
      return `LOST: ${laterWrites}. The witness says that ${names} served alone${since}, and only that half has those writes. Bring it back instead, if you can.`;
  }
}

/**
 * Deletes the witness objects, so that a former member that starts later can't serve alone.
 *
 * @returns Warnings.
 */
export async function deleteWitnessObjects(
  { witnessObjects = [] }: Survey,
  mayBeCloned: boolean,
): Promise<string[]> {
  if (mayBeCloned)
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
