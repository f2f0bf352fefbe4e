/** The decisions of a continuous backup: whether its stream may go on, and when it needs a full backup. */
import { chainInStream, hasKeptEntries, type BackupRecord, type Branch } from "@quorate/backup";
import { isSameCluster, recoveryConfirmedAt, type Lineage } from "@quorate/lineage";
import type { ClusterView } from "../source/backup-source";

/** How far a stream has got. */
export interface StreamEnd extends Pick<BackupRecord, "revision" | "appliedIndex" | "endDigest" | "starts"> {
  readonly stream: string;
  readonly lineage: Lineage;
  readonly branch: Branch;
}

/** Changes of fewer bytes are restored in seconds, however small the full backup is. */
const CHANGED_BYTES_MIN = 256 * 1024 * 1024;

/** Says why the cluster's next changes don't continue the stream; `undefined` if they do. */
export function whyStreamBreaks(
  end: StreamEnd,
  view: Pick<ClusterView, "lineage" | "revision" | "appliedIndex" | "statuses" | "startLists">,
): string | undefined {
  const streamLineage = end.lineage;
  const clusterLineage = view.lineage;
  if (!isSameCluster(streamLineage, clusterLineage)) return "the last backup is of another cluster";
  if (lastRankChangeTime(clusterLineage) > lastRankChangeTime(streamLineage)) return KEPT_IN_PLACE_REASON;
  const isRolledBack =
    view.appliedIndex >= end.appliedIndex && hasKeptEntries(end, view.startLists) === false;
  return isRolledBack || hasLostWrites(end, view)
    ? "the cluster has lost writes that the backups have"
    : undefined;
}

/**
 * Whether the cluster lacks writes that a backup has.
 *
 * @param view Must be taken after the backup was made.
 */
export function hasLostWrites(
  end: Pick<BackupRecord, "revision" | "appliedIndex">,
  view: Pick<ClusterView, "revision" | "appliedIndex" | "statuses">,
): boolean {
  // Lagging members prove nothing. But a leader has every committed entry, and a later entry never has an
  // earlier revision.
  const hasLostEntries =
    view.appliedIndex < end.appliedIndex &&
    view.statuses.some(
      ({ memberId, leader, lastIndex }) => leader === memberId && lastIndex < end.appliedIndex,
    );
  const hasLostRevisions = view.appliedIndex >= end.appliedIndex && view.revision < end.revision;
  return hasLostEntries || hasLostRevisions;
}

/**
 * The reason for a full backup after a cluster was kept in place of another. A restore ranks clusters by
 * their newest backups, so even an idle cluster must store its new rank.
 */
export const KEPT_IN_PLACE_REASON = "the cluster was kept in place of another one since the last backup";

/** Returns the time of the last recovery or failover that a cluster comes from or has outlived; 0: none. */
export function lastRankChangeTime(lineage: Lineage | undefined): number {
  if (lineage === undefined) return 0;
  return (lineage.outlived ?? []).reduce(
    (last, recovery) => Math.max(last, recovery.orderedAt),
    recoveryConfirmedAt(lineage),
  );
}

/**
 * Returns the backups that a restore of the stream's end reads; `undefined` if no full backup leads there.
 */
export function chainToStreamEnd(
  backups: readonly BackupRecord[],
  end: StreamEnd,
): BackupRecord[] | undefined {
  const base = backups.findLast(({ kind, stream }) => kind === "full" && stream?.id === end.stream);
  // In an idle cluster, the full backup may be some elections ahead of the last segment.
  return base && chainInStream(backups, base, Math.max(end.appliedIndex, base.appliedIndex));
}

/**
 * True if the changes of a chain are larger than its full backup. A new full backup then limits the time and
 * the disk space of a restore, and at most doubles the bytes that are stored.
 */
export function hasOutgrownBase([base, ...changes]: readonly BackupRecord[]): boolean {
  const bytes = changes.reduce((sum, { rowBytes, appliedIndex, stream }) => {
    // A merged backup may begin long before the full one.
    const fraction = (appliedIndex - base!.appliedIndex) / (appliedIndex - stream!.sinceIndex);
    return sum + rowBytes * Math.min(1, fraction);
  }, 0);
  return bytes > Math.max(base!.rowBytes, CHANGED_BYTES_MIN);
}
