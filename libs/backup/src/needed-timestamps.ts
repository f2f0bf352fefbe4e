/**
 * Finds the backups whose timestamps a restore needs. A month of continuous backup has 2.6 million
 * timestamps, but only those around the restore point matter. For any other backup, the few that
 * `coarseTimestamps` keeps give the same plan.
 */
import { maxOf } from "@quorate/base";
import { chainLinksById, SEGMENT_MATCH_MS } from "./chain";
import { parseBackupId, type Manifest } from "./manifest";
import { unusableBackupIds, type TargetContents } from "./removal-plan";
import type { RestorePlan, RestoreRequest } from "./restore-plan";

/**
 * The tolerance around a target time. It has an extra second, because an id gives its segment's time only to
 * the second.
 */
const NEAR_MS = SEGMENT_MATCH_MS + 1000;

/**
 * Returns a predicate for the manifests whose timestamps must be loaded in full. It accepts manifests that
 * have only coarse timestamps.
 *
 * @param plans The plans chosen or offered with the timestamps loaded so far. Call this again after each new
 *   plan.
 */
export function needsTimestamps(
  { target, revisionAtTime }: RestoreRequest,
  contents: TargetContents<Manifest>,
  plans: readonly RestorePlan[],
): (manifest: Manifest) => boolean {
  const { time, revision }: { time?: number; revision?: number } =
    target === "newest" ? {} : "backup" in target ? (parseBackupId(target.backup) ?? {}) : target;
  const revisions = [
    ...[revision, revisionAtTime],
    ...plans.flatMap(({ point }) => [point.revision, point.next?.revision]),
    // A time just after a fork means the fork's revision.
    ...(time === undefined ? [] : contents.histories.map(({ source }) => source?.revision)),
  ].filter((candidate) => candidate !== undefined);
  const partial = partlyRestorableIds(contents);
  return ({ id, kind, sinceRevision, revision: last, createdAt, marks }) => {
    if (partial.has(id)) return true;
    const first = Math.min(marks[0]?.revision ?? last, kind === "full" ? last : sinceRevision);
    if (first < last && revisions.some((needed) => first <= needed && needed <= last)) return true;
    const times = [createdAt, ...marks.map((mark) => mark.time)];
    return (
      time !== undefined &&
      times.some((markTime) => markTime <= time + NEAR_MS) &&
      time - NEAR_MS <= maxOf(times)
    );
  };
}

/**
 * Returns the ids of merged backups whose first segments have lost their full backup. Coarse timestamps don't
 * show where the restorable segments begin.
 */
function partlyRestorableIds(contents: TargetContents<Manifest>): Set<string> {
  const unusableIds = unusableBackupIds(contents);
  const links = contents.histories
    .flatMap(({ ownBackups: made }) => [made, made.filter(({ id }) => !unusableIds.has(id))])
    .flatMap((backups) => [...chainLinksById(backups).values()]);
  return new Set(
    links.flatMap(({ backup, oldestBase }) =>
      oldestBase && oldestBase.appliedIndex > backup.stream!.sinceIndex ? backup.id : [],
    ),
  );
}
