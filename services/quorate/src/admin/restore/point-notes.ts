import { clockJumps, type Manifest, type RestorePoint } from "@quorate/backup";
import { timeText } from "../../terminal/time-text";

/** Only the newest jumps are listed. They are enough to see the problem. */
const JUMPS_TOLD_MAX = 3;

/** Names the revisions that may also have been written by the wanted time. They are from its last two seconds at most. */
export function laterRevisionsNote({ revision, time, next }: RestorePoint, flag: string): string[] {
  if (next === undefined || next.revision === revision) return [];
  return [
    `Revision ${revision} is the last one that was certainly written by then. Revisions ${revision + 1} to ${next.revision} were written between ` +
      `${timeText(time)} and ${timeText(next.time)}. To include one of them, give its number to ${flag}.`,
  ];
}

/** Returns a note for each jump of an agent's clock. @param manifests In the order in which they were made. */
export function jumpNotes(manifests: readonly Manifest[]): string[] {
  return clockJumps(manifests)
    .slice(-JUMPS_TOLD_MAX)
    .map(
      ({ before, after }) =>
        `The clock of a backup agent jumped: ${after.id} was made after ${before.id}, but is dated earlier. Times near them may be wrong. Revisions are right.`,
    );
}
