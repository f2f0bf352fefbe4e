import type { BackupRecord } from "./manifest";
import { changesIn, streamsOf, type InStream } from "./stream";

/** Pieces are merged twice: to those of about a minute of writes, and then of an hour. */
const PIECES_OF_LEVELS = [60, 3600];
/** A backup with so many bytes of rows is not merged any further. A restore reads all of its last backup, also for the first piece. */
const MERGED_BYTES = 256 * 1024 * 1024;

/**
 * Returns the next backups to merge into one, in order; none if there is nothing to do. They follow each other without a hole.
 *
 * @param backups Oldest first, without covered ones. Leave out those that can't be read: no merge then goes across them.
 */
export function planMerge<B extends BackupRecord>(backups: readonly B[]): readonly InStream<B>[] {
  const growing = backups.at(-1)?.stream?.id;
  for (const pieces of PIECES_OF_LEVELS)
    for (const changes of streamsOf(backups).map(changesIn)) {
      const found = firstRun(changes, pieces, changes[0]?.stream.id === growing);
      if (found.length > 0) return found;
    }
  return [];
}

/** False if a backup is so large that no merge takes it. */
export function isMergedAgain({
  stream,
  rowBytes,
}: Pick<InStream<BackupRecord>, "stream" | "rowBytes">): boolean {
  return stream.pieces < PIECES_OF_LEVELS.at(-1)! && rowBytes < MERGED_BYTES;
}

/** Finds backups with fewer than `piecesMin` pieces that together have enough, or after which no such backup can come. */
function firstRun<B extends InStream<BackupRecord>>(
  changes: readonly B[],
  piecesMin: number,
  isGrowing: boolean,
): B[] {
  const isEnough = (pieces: number, bytes: number): boolean => pieces >= piecesMin || bytes >= MERGED_BYTES;
  let [run, pieces, bytes]: [B[], number, number] = [[], 0, 0];
  for (const backup of changes) {
    const isLarge = isEnough(backup.stream.pieces, backup.rowBytes);
    if (isLarge || backup.stream.sinceIndex > (run.at(-1)?.appliedIndex ?? Infinity)) {
      if (run.length > 1) return run;
      run = [];
      pieces = 0;
      bytes = 0;
    }
    if (isLarge) continue;
    run.push(backup);
    pieces += backup.stream.pieces;
    bytes += backup.rowBytes;
    if (isEnough(pieces, bytes)) return run;
  }
  return !isGrowing && run.length > 1 ? run : [];
}
