/**
 * Finds the backups whose timestamps a restore needs. A month of continuous backup has 2.6 million
 * timestamps, but only those around the restore point matter. For all other backups, a small sample of
 * timestamps (see `coarseTimestamps`) leads to the same restore plan.
 */
import { maxOf } from "@quorate/base";
import { chainLinksById, SEGMENT_MATCH_TOLERANCE_MS } from "./chain";
import { parseBackupId, type Manifest } from "./manifest";
import { unusableBackupIds, type TargetContents } from "./removal-plan";
import type { RestorePlan, RestoreRequest } from "./restore-plan";

/**
 * The tolerance around a restore's target time. One second is added, because a backup id gives its time only
 * to the second.
 */
const TARGET_TIME_TOLERANCE_MS = SEGMENT_MATCH_TOLERANCE_MS + 1000;

/**
 * Returns a predicate that selects the manifests whose timestamps must all be loaded. The predicate also
 * works on manifests of which only a few timestamps are loaded.
 *
 * @param plans The restore plans that were computed from the timestamps loaded so far, whether chosen or only
 *   offered. Call this function again after each new plan.
 */
export function needsTimestamps(
  { target, revisionAtTime }: RestoreRequest,
  contents: TargetContents<Manifest>,
  plans: readonly RestorePlan[],
): (manifest: Manifest) => boolean {
  const { time, revision }: { time?: number; revision?: number } =
    target === "newest" ? {} : "backup" in target ? (parseBackupId(target.backup) ?? {}) : target;
  const neededRevisions = [
    ...[revision, revisionAtTime],
    ...plans.flatMap(({ point }) => [point.revision, point.next?.revision]),
    // The target time may lie just after a recovery, restore or rollback. The restore then stops at the last
    // revision that the new history shares with the earlier history. So those revisions are needed too.
    ...(time === undefined ? [] : contents.histories.map(({ source }) => source?.revision)),
  ].filter((candidate) => candidate !== undefined);
  const partlyRestorableBackupIds = partlyRestorableIds(contents);
  return ({ id, kind, sinceRevision, revision: lastRevision, createdAt, marks }) => {
    if (partlyRestorableBackupIds.has(id)) return true;
    const firstRevision = Math.min(
      marks[0]?.revision ?? lastRevision,
      kind === "full" ? lastRevision : sinceRevision,
    );
    if (
      firstRevision < lastRevision &&
      neededRevisions.some((needed) => firstRevision <= needed && needed <= lastRevision)
    )
      return true;
    const times = [createdAt, ...marks.map((timestamp) => timestamp.time)];
    return (
      time !== undefined &&
      times.some((recordedTime) => recordedTime <= time + TARGET_TIME_TOLERANCE_MS) &&
      time - TARGET_TIME_TOLERANCE_MS <= maxOf(times)
    );
  };
}

/**
 * Returns the ids of merged backups whose first segments can't be restored, because the full backup that they
 * were based on is gone. All timestamps of such a backup are needed to find where its restorable segments
 * begin.
 */
function partlyRestorableIds(contents: TargetContents<Manifest>): Set<string> {
  const unusableIds = unusableBackupIds(contents);
  const links = contents.histories
    .flatMap(({ ownBackups }) => [ownBackups, ownBackups.filter(({ id }) => !unusableIds.has(id))])
    .flatMap((backups) => [...chainLinksById(backups).values()]);
  return new Set(
    links.flatMap(({ backup, oldestBase }) =>
      oldestBase && oldestBase.appliedIndex > backup.stream!.sinceIndex ? backup.id : [],
    ),
  );
}
