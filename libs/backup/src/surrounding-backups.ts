/**
 * Finds the backups that hold the users, roles and quotas of a restore point. That data is not versioned:
 * each backup has only the state at its own end. If the backups before and after the point agree, the point
 * had that state too.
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
 * @returns `undefined` if the last backup of the restore is known to have those of the point.
 */
export function findSurroundingBackups(
  { history, point }: RestorePlan,
  { target }: RestoreRequest,
): SurroundingBackups | undefined {
  const { revision, index, next } = point;
  const time = typeof target === "object" && "time" in target ? target.time : undefined;
  // The point may lie in what the history has inherited, or have been compacted away in its own backups.
  const backups = [...new Set([...history.backups, ...point.chain])];
  const ends = restorableEnds(backups);
  const pointEnd = ends.findLast((end) => end.index === index && end.revision >= revision)!;
  const isAtEnd = pointEnd.revision === revision && pointEnd.time <= (time ?? Infinity);
  // Several backups may end at one revision, each with other users.
  const firstAtRevision = ends.find((end) => end.revision === revision && end.index < index);
  if (typeof target === "object" && "revision" in target && isAtEnd && firstAtRevision !== undefined)
    return {
      earlier: chainToEnd(backups, firstAtRevision, revision),
      later: chainToEnd(backups, pointEnd, revision),
    };
  if (isAtEnd && (time === undefined || time - pointEnd.time <= TIME_PRECISION_MS)) return undefined;
  const earlier = isAtEnd ? pointEnd : ends.findLast((end) => end.index < index && end.revision <= revision);
  const lastIndexByTime = time === undefined ? 0 : lastIndexThatSaw(backups, { revision, time });
  const later = isAtEnd
    ? ends.find((end) => end.index > index)
    : (ends.findLast((end) => index < end.index && end.index <= lastIndexByTime) ?? pointEnd);
  if (later === undefined) return undefined;
  // A continuous backup stores each change at once, and records no timestamp while a change is still waiting
  // to be stored.
  const wasSeenUnchanged = next?.revision === revision && next.time < later.time;
  // The segments in between may have expired or been lost.
  const { kind, stream } = later.link.backup;
  const isNextSegment = kind === "incremental" && stream !== undefined && stream.sinceIndex <= index;
  if (isAtEnd && wasSeenUnchanged && isNextSegment) return undefined;
  return {
    earlier: earlier && chainToEnd(backups, earlier, earlier.revision),
    later: chainToEnd(backups, later, later.revision),
  };
}

/**
 * Returns the last log index of the last backup or segment that saw this revision by this time. Normally that
 * is the first one with the revision. After a clock was set back, the time may mean a later moment, with
 * other users.
 */
function lastIndexThatSaw(backups: readonly Manifest[], { revision, time }: RevisionTimestamp): number {
  const indexes = backups.map(({ marks, appliedIndex }) => {
    const position = marks.findLastIndex((mark) => mark.revision === revision && mark.time <= time);
    return position < 0
      ? 0
      : (marks.slice(position).find(({ index }) => index !== undefined)?.index ?? appliedIndex);
  });
  return maxOf(indexes);
}
