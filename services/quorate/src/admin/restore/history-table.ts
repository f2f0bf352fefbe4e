import { lastBackupTime, type History, type Manifest } from "@quorate/backup";
import { decodeUtf8 } from "@quorate/base";
import { table } from "../../output/output-format";
import { isoTimeWithoutMs } from "../../terminal/time-text";

/**
 * Formats a table of backup histories. A history is the set of backups of one cluster, and several clusters
 * may have had the same name. The table has no line break at its end.
 */
export function historyTable(histories: readonly History<Manifest>[]): string {
  const rows = histories.map((history) => [
    history.id,
    isoTimeWithoutMs(history.branch.since),
    isoTimeWithoutMs(lastBackupTime(history)),
    String(history.ownBackups.at(-1)!.revision),
    keyCountText(history),
    String(history.ownBackups.length),
    historyRemarks(history),
  ]);
  const columnTitles = ["HISTORY", "FIRST BACKUP", "LAST BACKUP", "REVISION", "KEYS", "BACKUPS", "NOTE"];
  return decodeUtf8(table(columnTitles, rows)).trimEnd();
}

/**
 * Returns the number of keys in a cluster according to its newest backup that records this number, and that
 * backup's revision. A full backup always records the number. An incremental backup records it only in an
 * optional part, its `lineage` blob.
 */
export function lastKeyCount({
  backups,
}: History<Manifest>): { readonly keys: number; readonly revision: number } | undefined {
  const lastBackupWithCount = backups.findLast(
    ({ kind, keyCount }) => kind === "full" || keyCount !== undefined,
  );
  return (
    lastBackupWithCount && {
      keys: lastBackupWithCount.keyCount ?? lastBackupWithCount.keys,
      revision: lastBackupWithCount.revision,
    }
  );
}

function keyCountText(history: History<Manifest>): string {
  const keyCount = lastKeyCount(history);
  if (keyCount === undefined) return "-";
  const isCountOutdated = keyCount.revision < history.ownBackups.at(-1)!.revision;
  return isCountOutdated ? `${keyCount.keys} at revision ${keyCount.revision}` : `${keyCount.keys}`;
}

function historyRemarks({ source, branch, isReplaced }: History<Manifest>): string[] {
  const continuationText = source && `continues revision ${source.revision} of ${source.history.id}`;
  return [
    branch.rollbacks > 0 ? "began with a rollback" : [],
    continuationText ?? [],
    isReplaced ? "replaced" : [],
  ].flat();
}
