/**
 * Finds the backups that hold the users, roles and quotas of a restore point. That data is not versioned:
 * each backup has only the state at its own end. If the backups before and after the restore point have the
 * same state, the restore point is taken to have that state too.
 */
import { maxOf } from "@quorate/base";
import { chainToEnd, restorableEnds, type BackupChain } from "./chain";
import type { Manifest, RevisionTimestamp } from "./manifest";
import { TIME_PRECISION_MS } from "./restore-doubts";
import type { RestorePlan, RestoreRequest } from "./restore-plan";

/** The backups just before and just after a restore point. */
export interface SurroundingBackups {
  /** `undefined` if no backup is older than the point. */
  readonly earlier: BackupChain | undefined;
  readonly later: BackupChain;
}

/**
 * Finds the backups to compare for the users, roles and quotas of a restore point.
 *
 * @returns `undefined` if the last backup of the restore is known to have the right state.
 */
export function findSurroundingBackups(
  { history, point }: RestorePlan,
  { target }: RestoreRequest,
): SurroundingBackups | undefined {
  const { revision, index, next: nextTimestamp } = point;
  const time = typeof target === "object" && "time" in target ? target.time : undefined;
  // Search both the history and the restore chain. The restore point may lie in an inherited backup, or may
  // have been compacted away in the history's own backups.
  const backups = [...new Set([...history.backups, ...point.chain])];
  const restorableStates = restorableEnds(backups);
  const stateContainingPoint = restorableStates.findLast(
    (end) => end.index === index && end.revision >= revision,
  )!;
  const isPointAtBackupEnd =
    stateContainingPoint.revision === revision && stateContainingPoint.time <= (time ?? Infinity);
  // Several backups may end at the same revision and still have different users, because auth changes don't
  // increase the revision.
  const firstStateAtRevision = restorableStates.find((end) => end.revision === revision && end.index < index);
  if (
    typeof target === "object" &&
    "revision" in target &&
    isPointAtBackupEnd &&
    firstStateAtRevision !== undefined
  )
    return {
      earlier: chainToEnd(backups, firstStateAtRevision, revision),
      later: chainToEnd(backups, stateContainingPoint, revision),
    };
  if (isPointAtBackupEnd && (time === undefined || time - stateContainingPoint.time <= TIME_PRECISION_MS))
    return undefined;
  const earlierState = isPointAtBackupEnd
    ? stateContainingPoint
    : restorableStates.findLast((end) => end.index < index && end.revision <= revision);
  const lastIndexByTime = time === undefined ? 0 : lastIndexWithRevisionByTime(backups, { revision, time });
  const laterState = isPointAtBackupEnd
    ? restorableStates.find((end) => end.index > index)
    : (restorableStates.findLast((end) => index < end.index && end.index <= lastIndexByTime) ??
      stateContainingPoint);
  if (laterState === undefined) return undefined;
  // A continuous backup stores each change at once, and records no timestamp while a change is still waiting
  // to be stored. So a later timestamp with the same revision proves that nothing had changed by then.
  const wasSeenUnchanged = nextTimestamp?.revision === revision && nextTimestamp.time < laterState.time;
  // Check that the later backup directly follows the restore point, because continuous-backup segments in
  // between may have expired or been lost.
  const { kind, stream } = laterState.link.backup;
  const isNextSegment = kind === "incremental" && stream !== undefined && stream.sinceIndex <= index;
  if (isPointAtBackupEnd && wasSeenUnchanged && isNextSegment) return undefined;
  return {
    earlier: earlierState && chainToEnd(backups, earlierState, earlierState.revision),
    later: chainToEnd(backups, laterState, laterState.revision),
  };
}

/**
 * Finds the last backup or segment that recorded this revision at or before this time, and returns its last
 * log index. Normally that is the first backup with the revision. But after a clock was set back, the time
 * may also match a later backup, which may have other users.
 */
function lastIndexWithRevisionByTime(
  backups: readonly Manifest[],
  { revision, time }: RevisionTimestamp,
): number {
  const logIndexPerBackup = backups.map(({ marks, appliedIndex }) => {
    const position = marks.findLastIndex(
      (timestamp) => timestamp.revision === revision && timestamp.time <= time,
    );
    return position < 0
      ? 0
      : (marks.slice(position).find(({ index }) => index !== undefined)?.index ?? appliedIndex);
  });
  return maxOf(logIndexPerBackup);
}
