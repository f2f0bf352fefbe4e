import type { BackupRecord } from "./manifest";
import { incrementalsOf, groupByStream, type InStream } from "./stream";

/** The number of segments in a merged backup of each level: about a minute of writes, and then an hour. */
const SEGMENTS_PER_LEVEL = [60, 3600];
/**
 * A backup with this many bytes of rows is not merged any further. A restore reads all of its last backup,
 * even if it needs only the first segment.
 */
const MERGED_BYTES = 256 * 1024 * 1024;

/**
 * Returns the next backups to merge into one, in order; none if there is nothing to do. They follow each
 * other without a hole.
 *
 * @param backups Oldest first, without covered ones. Leave out those that can't be read: no merge then goes
 *   across them.
 */
export function planMerge<B extends BackupRecord>(backups: readonly B[]): readonly InStream<B>[] {
  const activeStreamId = backups.at(-1)?.stream?.id;
  for (const segmentsMin of SEGMENTS_PER_LEVEL)
    for (const changes of groupByStream(backups).map(incrementalsOf)) {
      const run = firstRun(changes, segmentsMin, changes[0]?.stream.id === activeStreamId);
      if (run.length > 0) return run;
    }
  return [];
}

/** False if a backup is so large that no merge takes it. */
export function willBeMergedAgain({
  stream,
  rowBytes,
}: Pick<InStream<BackupRecord>, "stream" | "rowBytes">): boolean {
  return stream.pieces < SEGMENTS_PER_LEVEL.at(-1)! && rowBytes < MERGED_BYTES;
}

/**
 * Finds the first run of consecutive backups to merge. Each has fewer than `segmentsMin` segments. Together
 * they have enough, or no further backup can join the run.
 */
function firstRun<B extends InStream<BackupRecord>>(
  changes: readonly B[],
  segmentsMin: number,
  isGrowing: boolean,
): B[] {
  const isEnough = (segmentCount: number, bytes: number): boolean =>
    segmentCount >= segmentsMin || bytes >= MERGED_BYTES;
  let run: B[] = [];
  let segments = 0;
  let bytes = 0;
  for (const backup of changes) {
    const isLarge = isEnough(backup.stream.pieces, backup.rowBytes);
    if (isLarge || backup.stream.sinceIndex > (run.at(-1)?.appliedIndex ?? Infinity)) {
      if (run.length > 1) return run;
      run = [];
      segments = 0;
      bytes = 0;
    }
    if (isLarge) continue;
    run.push(backup);
    segments += backup.stream.pieces;
    bytes += backup.rowBytes;
    if (isEnough(segments, bytes)) return run;
  }
  return !isGrowing && run.length > 1 ? run : [];
}
