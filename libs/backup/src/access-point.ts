/**
 * Finds the backups that tell the users, roles and quotas of a restore point. These have no history: each backup has those of its own end. If
 * the backups before and after the point agree, those are the point's too.
 */
import { maxOf } from "@quorate/base";
import { chainToEnd, endsOf, type BackupChain } from "./chain";
import type { Manifest, RevisionMark } from "./manifest";
import { TIME_PRECISION_MS } from "./restore-doubts";
import type { RestorePlan, RestoreWish } from "./restore-plan";

export interface AccessSides {
  /** `undefined` if no backup is older than the point. */
  readonly earlier: BackupChain | undefined;
  readonly later: BackupChain;
}

/** @returns `undefined` if the backup with which the restore ends has the users, roles and quotas of the point. */
export function accessSidesOf(
  { history, point }: RestorePlan,
  { target }: RestoreWish,
): AccessSides | undefined {
  const { revision, index, next } = point;
  const time = typeof target === "object" && "time" in target ? target.time : undefined;
  // The point may lie in what the history has inherited, or have been compacted away in its own backups.
  const backups = [...new Set([...history.backups, ...point.chain])];
  const ends = endsOf(backups);
  const own = ends.findLast((end) => end.index === index && end.revision >= revision)!;
  const isAtEnd = own.revision === revision && own.time <= (time ?? Infinity);
  // Several backups may end at one revision, each with other users.
  const first = ends.find((end) => end.revision === revision && end.index < index);
  if (typeof target === "object" && "revision" in target && isAtEnd && first !== undefined)
    return { earlier: chainToEnd(backups, first, revision), later: chainToEnd(backups, own, revision) };
  if (isAtEnd && (time === undefined || time - own.time <= TIME_PRECISION_MS)) return undefined;
  const earlier = isAtEnd ? own : ends.findLast((end) => end.index < index && end.revision <= revision);
  const marked = time === undefined ? 0 : lastIndexMarking(backups, { revision, time });
  const later = isAtEnd
    ? ends.find((end) => end.index > index)
    : (ends.findLast((end) => index < end.index && end.index <= marked) ?? own);
  if (later === undefined) return undefined;
  // A continuous backup stores each change at once, and notes no time at which one was waiting.
  const wasWatched = next?.revision === revision && next.time < later.time;
  // Retention or a loss may have taken the pieces in between.
  const { kind, stream } = later.link.backup;
  const isNextPiece = kind === "incremental" && stream !== undefined && stream.sinceIndex <= index;
  if (isAtEnd && wasWatched && isNextPiece) return undefined;
  return {
    earlier: earlier && chainToEnd(backups, earlier, earlier.revision),
    later: chainToEnd(backups, later, later.revision),
  };
}

/**
 * Returns the end of the last backup or piece that has seen a revision by a time. It is the first one with that revision, unless a clock was
 * set back. Then the time may mean a later moment, with other users.
 */
function lastIndexMarking(backups: readonly Manifest[], { revision, time }: RevisionMark): number {
  const indexes = backups.map(({ marks, appliedIndex }) => {
    const at = marks.findLastIndex((mark) => mark.revision === revision && mark.time <= time);
    return at < 0 ? 0 : (marks.slice(at).find(({ index }) => index !== undefined)?.index ?? appliedIndex);
  });
  return maxOf(indexes);
}
