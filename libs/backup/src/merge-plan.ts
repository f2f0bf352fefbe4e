import type { BackupRecord } from "./manifest";
import { incrementalsOf, groupByStream, type InStream } from "./stream";

/**
 * The segments of a continuous backup are merged in two levels. A merged backup of the first level has 60
 * segments, about a minute of writes. A merged backup of the second level has 3600 segments, about an hour.
 */
const SEGMENTS_PER_LEVEL = [60, 3600];
/**
 * A backup with this many bytes of rows is not merged any further. The size is limited because a restore must
 * read its final backup completely, even if it needs only the first segment.
 */
const MERGED_BACKUP_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Returns the next consecutive backups to merge into one, or an empty list if there is nothing to merge.
 *
 * @param backups The backups, oldest first, without those that a merged backup has replaced. Leave out
 *   unreadable backups, so that no merge spans them.
 */
export function planMerge<B extends BackupRecord>(backups: readonly B[]): readonly InStream<B>[] {
  const activeStreamId = backups.at(-1)?.stream?.id;
  for (const segmentsMin of SEGMENTS_PER_LEVEL)
    for (const incrementalBackups of groupByStream(backups).map(incrementalsOf)) {
      const backupsToMerge = findFirstMergeableRun(
        incrementalBackups,
        segmentsMin,
        incrementalBackups[0]?.stream.id === activeStreamId,
      );
      if (backupsToMerge.length > 0) return backupsToMerge;
    }
  return [];
}

/** Whether a merged backup is still small enough to be merged into a larger backup later. */
export function willBeMergedAgain({
  stream,
  rowBytes,
}: Pick<InStream<BackupRecord>, "stream" | "rowBytes">): boolean {
  return stream.pieces < SEGMENTS_PER_LEVEL.at(-1)! && rowBytes < MERGED_BACKUP_BYTES_MAX;
}

/**
 * Finds the first run of consecutive backups to merge. Each backup in the run has fewer than `segmentsMin`
 * segments. A run is ready when it reaches that many segments or the size limit, or when no further backup
 * can join it.
 */
function findFirstMergeableRun<B extends InStream<BackupRecord>>(
  incrementalBackups: readonly B[],
  segmentsMin: number,
  isStreamStillGrowing: boolean,
): B[] {
  const reachesMergeSize = (segmentCount: number, bytes: number): boolean =>
    segmentCount >= segmentsMin || bytes >= MERGED_BACKUP_BYTES_MAX;
  let run: B[] = [];
  let runSegmentCount = 0;
  let runBytes = 0;
  for (const backup of incrementalBackups) {
    const isTooLargeToMerge = reachesMergeSize(backup.stream.pieces, backup.rowBytes);
    if (isTooLargeToMerge || backup.stream.sinceIndex > (run.at(-1)?.appliedIndex ?? Infinity)) {
      if (run.length > 1) return run;
      run = [];
      runSegmentCount = 0;
      runBytes = 0;
    }
    if (isTooLargeToMerge) continue;
    run.push(backup);
    runSegmentCount += backup.stream.pieces;
    runBytes += backup.rowBytes;
    if (reachesMergeSize(runSegmentCount, runBytes)) return run;
  }
  return !isStreamStillGrowing && run.length > 1 ? run : [];
}
