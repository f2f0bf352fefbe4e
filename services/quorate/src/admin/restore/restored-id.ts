import { hexId } from "@quorate/base";
import { bootstrapClusterId } from "@quorate/member-directory";

/**
 * Returns the cluster id for a restored cluster that has the same name as the cluster that was backed up.
 *
 * The default id is derived from the name and the members, so it could equal the id of an earlier cluster.
 * The backups of both clusters would then be in one directory under one id, and a backup chain could mix
 * their data. To prevent that, the backup's id is hashed into the cluster id. A random id wouldn't work,
 * because each member is restored separately on its own machine.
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
