/**
 * The rules of a continuous backup: whether its stream (the unbroken sequence of small incremental backups)
 * may be continued, and when a new full backup is needed.
 */
import { chainInStream, hasKeptEntries, type BackupRecord, type Branch } from "@quorate/backup";
import { isSameCluster, recoveryConfirmedAt, type Lineage } from "@quorate/lineage";
import type { ClusterView } from "../source/backup-source";

/**
 * The position that a continuous backup has reached. `stream` is the id of its unbroken sequence of backups.
 */
export interface StreamEnd extends Pick<BackupRecord, "revision" | "appliedIndex" | "endDigest" | "starts"> {
  readonly stream: string;
  readonly lineage: Lineage;
  readonly branch: Branch;
}

/**
 * Below this total size, incremental changes never trigger a new full backup. Such changes are restored in
 * seconds, even if they are larger than the full backup.
 */
const CHANGED_BYTES_MIN = 256 * 1024 * 1024;

/**
 * Returns why the cluster's next changes can't be appended to the continuous backup that ends at `end`, or
 * `undefined` if they can be appended.
 */
export function whyStreamBreaks(
  end: StreamEnd,
  view: Pick<ClusterView, "lineage" | "revision" | "appliedIndex" | "statuses" | "startLists">,
): string | undefined {
  const streamLineage = end.lineage;
  const clusterLineage = view.lineage;
  if (!isSameCluster(streamLineage, clusterLineage)) return "the last backup is of another cluster";
  if (lastRecoveryTime(clusterLineage) > lastRecoveryTime(streamLineage)) return KEPT_IN_PLACE_REASON;
  const isRolledBack =
    view.appliedIndex >= end.appliedIndex && hasKeptEntries(end, view.startLists) === false;
  return isRolledBack || hasLostWrites(end, view)
    ? "the cluster has lost writes that the backups have"
    : undefined;
}

/**
 * Returns whether the cluster lacks writes that a backup has.
 *
 * @param view The cluster's status, which must have been queried after the backup was made.
 */
export function hasLostWrites(
  backupEnd: Pick<BackupRecord, "revision" | "appliedIndex">,
  view: Pick<ClusterView, "revision" | "appliedIndex" | "statuses">,
): boolean {
  // A low applied index alone proves nothing, because members may lag. Writes are lost if the leader's log is
  // shorter than the backup, since a leader has every committed entry. Writes are also lost if the cluster
  // has a lower revision at the same or a later index.
  const hasLostEntries =
    view.appliedIndex < backupEnd.appliedIndex &&
    view.statuses.some(
      ({ memberId, leader, lastIndex }) => leader === memberId && lastIndex < backupEnd.appliedIndex,
    );
  const hasLostRevisions = view.appliedIndex >= backupEnd.appliedIndex && view.revision < backupEnd.revision;
  return hasLostEntries || hasLostRevisions;
}

/**
 * The logged reason for a full backup after a split brain in which this cluster was chosen over the competing
 * cluster. A restore looks at the newest backups to decide which cluster won. So even an idle cluster must
 * record the choice in a new backup.
 */
export const KEPT_IN_PLACE_REASON = "the cluster was kept in place of another one since the last backup";

/**
 * Returns the time of the last recovery or failover that created this cluster, or that this cluster has
 * survived. Returns 0 if there was none.
 */
export function lastRecoveryTime(lineage: Lineage | undefined): number {
  if (lineage === undefined) return 0;
  return (lineage.outlived ?? []).reduce(
    (last, recovery) => Math.max(last, recovery.orderedAt),
    recoveryConfirmedAt(lineage),
  );
}

/**
 * Returns the backups that are needed to restore the latest state of a continuous backup, or `undefined` if
 * no full backup leads to that state.
 */
export function chainToStreamEnd(
  backups: readonly BackupRecord[],
  end: StreamEnd,
): BackupRecord[] | undefined {
  const baseFullBackup = backups.findLast(({ kind, stream }) => kind === "full" && stream?.id === end.stream);
  // The full backup may have a higher log index than the last incremental backup, because elections add log
  // entries even in an idle cluster.
  return (
    baseFullBackup &&
    chainInStream(backups, baseFullBackup, Math.max(end.appliedIndex, baseFullBackup.appliedIndex))
  );
}

/**
 * Returns true if the incremental backups of a chain are larger than the chain's full backup. A new full
 * backup then bounds the time and the disk space of a restore, and at most doubles the stored bytes.
 */
export function hasOutgrownBase([fullBackup, ...incrementalBackups]: readonly BackupRecord[]): boolean {
  const changedBytes = incrementalBackups.reduce((sum, { rowBytes, appliedIndex, stream }) => {
    // A merged incremental backup may begin long before the full backup. Only the part after the full backup
    // counts.
    const fractionAfterBase = (appliedIndex - fullBackup!.appliedIndex) / (appliedIndex - stream!.sinceIndex);
    return sum + rowBytes * Math.min(1, fractionAfterBase);
  }, 0);
  return changedBytes > Math.max(fullBackup!.rowBytes, CHANGED_BYTES_MIN);
}
