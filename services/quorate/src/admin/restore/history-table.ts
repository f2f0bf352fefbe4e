import { lastBackupTime, type History, type Manifest } from "@quorate/backup";
import { decodeUtf8 } from "@quorate/base";
import { table } from "../../output/output-format";
import { secondText } from "../../terminal/time-text";

/**
 * Formats a table that helps a person distinguish the backup histories of one cluster name. It has no line
 * break at its end.
 */
export function historyTable(histories: readonly History<Manifest>[]): string {
  const rows = histories.map((history) => [
    history.id,
    secondText(history.branch.since),
    secondText(lastBackupTime(history)),
    String(history.ownBackups.at(-1)!.revision),
    keysText(history),
    String(history.ownBackups.length),
    historyRemarks(history),
  ]);
  const head = ["HISTORY", "FIRST BACKUP", "LAST BACKUP", "REVISION", "KEYS", "BACKUPS", "NOTE"];
  return decodeUtf8(table(head, rows)).trimEnd();
}

/**
 * Returns the number of keys in the last backup of a history that records it. An incremental backup has that
 * number only in its `lineage` blob, if at all.
 */
export function lastKeyCount({
  backups,
}: History<Manifest>): { readonly keys: number; readonly revision: number } | undefined {
  const last = backups.findLast(({ kind, keyCount }) => kind === "full" || keyCount !== undefined);
  return last && { keys: last.keyCount ?? last.keys, revision: last.revision };
}

function keysText(history: History<Manifest>): string {
  const keyCount = lastKeyCount(history);
  if (keyCount === undefined) return "-";
  const isOld = keyCount.revision < history.ownBackups.at(-1)!.revision;
  return isOld ? `${keyCount.keys} at revision ${keyCount.revision}` : `${keyCount.keys}`;
}

function historyRemarks({ source, branch, isReplaced }: History<Manifest>): string[] {
  const continuation = source && `continues revision ${source.revision} of ${source.history.id}`;
  return [
    branch.rollbacks > 0 ? "began with a rollback" : [],
    continuation ?? [],
    isReplaced ? "replaced" : [],
  ].flat();
}
