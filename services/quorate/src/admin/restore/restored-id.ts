import { hexId } from "@quorate/base";
import { bootstrapClusterId } from "@quorate/member-directory";

/**
 * Returns the cluster id for a restore that reuses the former cluster name. With the same name and members,
 * the derived id could equal the id of an earlier cluster. Both clusters' backups would then be in one
 * directory with the same id, and a backup chain could mix their data. So the backup's id is mixed into the
 * cluster id. A random id wouldn't work, because each member is restored separately on its own machine.
 *
 * @param backupId The id of the last backup that is restored.
 * @param usedIds The ids of the clusters that have backups under this name.
 */
export function restoredClusterId(
  derivedId: bigint,
  backupId: string,
  usedIds: ReadonlySet<bigint>,
  warn: (text: string) => void,
): bigint {
  const id = bootstrapClusterId([derivedId], new Map([[0n, backupId]]));
  if (!usedIds.has(id)) return id;
  warn(
    `Cluster ${hexId(id)} was restored from this backup before, and has made backups of its own. This restore begins another cluster. ` +
      "If that cluster still runs, this member can't join it: add the member with an empty directory instead.",
  );
  return restoredClusterId(id, backupId, usedIds, warn);
}
