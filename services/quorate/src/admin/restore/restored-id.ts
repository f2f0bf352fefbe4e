import { hexId } from "@quorate/base";
import { bootstrapClusterId } from "@quorate/member-directory";

/**
 * Returns the cluster id for a restore under the former name. With the same name and members, the derived id
 * may be that of an earlier cluster. The backups of both would be in one directory, where only the id
 * distinguishes them, and a chain could mix their data. The new id can't be random, because each member is
 * restored on its own machine.
 *
 * @param backup The id of the last backup that is restored.
 * @param usedIds The ids of the clusters that have backups under this name.
 */
export function restoredClusterId(
  derivedId: bigint,
  backup: string,
  usedIds: ReadonlySet<bigint>,
  warn: (text: string) => void,
): bigint {
  const id = bootstrapClusterId([derivedId], new Map([[0n, backup]]));
  if (!usedIds.has(id)) return id;
  warn(
    `Cluster ${hexId(id)} was restored from this backup before, and has made backups of its own. This restore begins another cluster. ` +
      "If that cluster still runs, this member can't join it: add the member with an empty directory instead.",
  );
  return restoredClusterId(id, backup, usedIds, warn);
}
