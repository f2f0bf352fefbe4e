import { findClockJumps, type Manifest, type RestorePoint } from "@quorate/backup";
import { isoTimeText } from "../../terminal/time-text";

/** How many jumps of a backup agent's clock are reported. The newest few are enough to show the problem. */
const REPORTED_CLOCK_JUMPS_MAX = 3;

/**
 * Returns a warning if the requested time doesn't map to an exact revision, so that revisions after the
 * restore point may also be older than that time. This affects at most the last two seconds before that time.
 */
export function laterRevisionsWarning(
  { revision, time, next }: RestorePoint,
  revisionFlagName: string,
): string[] {
  if (next === undefined || next.revision === revision) return [];
  return [
    `Revision ${revision} is the last one that was certainly written by then. Revisions ${revision + 1} to ${next.revision} were written between ` +
      `${isoTimeText(time)} and ${isoTimeText(next.time)}. To include one of them, give its number to ${revisionFlagName}.`,
  ];
}

/**
 * Returns a warning for each jump of a backup agent's clock.
 *
 * @param manifests The backups, in the order in which they were made.
 */
export function clockJumpWarnings(manifests: readonly Manifest[]): string[] {
  return findClockJumps(manifests)
    .slice(-REPORTED_CLOCK_JUMPS_MAX)
    .map(
      ({ before, after }) =>
        `The clock of a backup agent jumped: ${after.id} was made after ${before.id}, but is dated earlier. Times near them may be wrong. Revisions are right.`,
    );
}
