import { parseBackupId } from "@quorate/backup";
import type { ListedBackups } from "@quorate/lifecycle";

/** Returns the latest of these backups. A backup id begins with a timestamp, so the ids sort by time. */
export function findLastBackup(ids: readonly string[]): ListedBackups["last"] {
  const id = ids.toSorted().at(-1);
  if (id === undefined) return undefined;
  const { time } = parseBackupId(id)!;
  return { id, time, timeText: new Date(time).toISOString().replace(".000Z", "Z") };
}
