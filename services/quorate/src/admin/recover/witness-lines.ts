import { messageOf, systemClock } from "@quorate/base";
import type { SurveyedCopy, Survey, WitnessFinding } from "@quorate/lifecycle";
import { openWitnessStore, WitnessStores } from "@quorate/witness";
import { isoTimeText } from "../../terminal/time-text";

type ChosenCopy = Pick<SurveyedCopy, "name" | "revision">;

/** Returns the lines of a recovery plan that say what the witness shows about lost writes. */
export function witnessLines(finding: WitnessFinding | undefined, chosenCopy: ChosenCopy): string[] {
  if (finding === undefined) return [];
  return [
    witnessFindingText(finding, chosenCopy),
    "The recovered cluster has no witness, until its leader runs with --witness or you run `quorate witness set`.",
  ];
}

export function witnessFindingText(finding: WitnessFinding, { name, revision }: ChosenCopy): string {
  const laterWritesText = `every write after revision ${revision}`;
  const votersOfHalfText = "half" in finding ? finding.half.join(" and ") : "";
  const sinceText =
    "claimedAt" in finding && finding.claimedAt !== undefined
      ? ` since ${isoTimeText(finding.claimedAt)}`
      : "";
  const caveat =
    "areOthersMajority" in finding && finding.areOthersMajority
      ? ` But a majority may have gone on without ${name}, and its writes would be lost.`
      : "";
  switch (finding.kind) {
    case "outdated-object":
      return `May be lost: ${laterWritesText}. This copy has followed an earlier recovery, but got no entry since. It knows only the former cluster's object of the witness.`;
    case "unreadable":
      return `May be lost: ${laterWritesText}, if another voter has served alone. Another voter may even still run. The witness can't be read from here: ${finding.error}.`;
    case "missing":
      return `May be lost: ${laterWritesText}. The object of the witness is gone, so the voters may have gone on long after this copy.`;
    case "later-writes":
      return `LOST: ${laterWritesText}. The witness says that ${finding.member} had later writes at ${isoTimeText(finding.writtenAt)}, so ${name} has lagged, or its disk has gone back in time.`;
    case "open":
      return `The witness is open: no half has claimed it.${caveat} Half of the voters take over without a recovery, if they run with whole data and reach it.`;
    case "stopped-without-writes":
      return `No acknowledged write is missing: ${votersOfHalfText} stopped in order at ${isoTimeText(finding.stoppedAt)}, and ${name} has every write until then. That holds unless ${votersOfHalfText} ran again and couldn't write to the witness.`;
    case "claimed-by-own-half":
      return `The witness says that ${votersOfHalfText} served alone${sinceText}. So the data of ${name} have those writes, unless its disk has gone back in time.${caveat}`;
    case "claimed-by-other-half":
      return `LOST: ${laterWritesText}. The witness says that ${votersOfHalfText} served alone${sinceText}, and only that half has those writes. Bring it back instead, if you can.`;
  }
}

/**
 * Deletes the cluster's objects in the witness store (the external tie-breaker). Otherwise a former member
 * that starts later could claim such an object and serve without a majority.
 *
 * @returns A warning for each object that was not deleted.
 */
export async function deleteWitnessObjects(
  { witnessObjects = [] }: Survey,
  mayBeCloneOfLiveCluster: boolean,
): Promise<string[]> {
  if (mayBeCloneOfLiveCluster)
    return witnessObjects.map(
      (objectAddress) =>
        `Warning: ${objectAddress} is kept, because the original of these data may still need it. If there is no such cluster, delete it.`,
    );
  using stores = new WitnessStores({ clock: systemClock, open: openWitnessStore });
  const warnings: string[] = [];
  for (const objectAddress of witnessObjects)
    await stores.delete(objectAddress).catch((error: unknown) => {
      warnings.push(
        `Warning: ${objectAddress} can't be deleted: ${messageOf(error)}. Delete it, or a former member that doesn't reach this one may serve old data.`,
      );
    });
  return warnings;
}
