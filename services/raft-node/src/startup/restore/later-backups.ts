/**
 * Operators tend to leave `--initial-backup` in the flags. If all disks are lost months later, that old
 * backup would be restored again, although the cluster has made newer backups since. So the named backup must
 * be the newest state that is stored under the new cluster's name.
 */
import {
  planFromTarget,
  listedIdOf,
  NoSuchBackupError,
  type BackupRepository,
  type ListedTarget,
  type RestorePlan,
  type RestoreRequest,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import {
  areAllBackupsIgnored,
  type QueryResponses,
  type Flags,
  type ListedBackups,
} from "@quorate/lifecycle";
import { findLastBackup } from "./last-backup";
import { openBackup, type BackupLocation } from "./open-backup";

/**
 * Checks that `--initial-backup` is the newest backup under the cluster's name. Call it before the initial
 * members agree to bootstrap, because afterwards the new cluster's own backups would count as newer.
 *
 * @throws The errors of `openBackup`.
 */
export async function checkInitialBackup(
  location: BackupLocation,
  { cluster, ignoreBackupsUntil }: Pick<Flags, "cluster" | "ignoreBackupsUntil">,
  warn: (text: string) => void,
): Promise<QueryResponses["initialBackup"]> {
  await using backup = await openBackup(location, warn);
  return await checkInitialPlan(backup.plan, backup.repositoryOf(cluster), ignoreBackupsUntil);
}

/**
 * Checks that the restore plan leads to the newest state in `repository`. Returns "allowed", or the reason
 * for a refusal.
 *
 * @param repository The backups under the name of the new cluster.
 */
export async function checkInitialPlan(
  plan: RestorePlan,
  repository: BackupRepository,
  ignoreBackupsUntil: Flags["ignoreBackupsUntil"],
  clock?: Clock,
): Promise<QueryResponses["initialBackup"]> {
  let lastBackup: ListedBackups["last"];
  const selectNewestBackup = ({ manifests, problems, unfinished }: ListedTarget): RestoreRequest => {
    lastBackup = findLastBackup([...[...manifests, ...problems].map(({ id }) => id), ...unfinished]);
    return { target: "newest" };
  };
  const newestRestore = await planFromTarget(repository, selectNewestBackup, [], clock).catch(
    (error: unknown) => {
      if (error instanceof NoSuchBackupError) return error;
      throw error;
    },
  );
  if (areAllBackupsIgnored({ kind: "listed", last: lastBackup, listedAt: Date.now() }, ignoreBackupsUntil))
    return "allowed";
  const refusal = {
    kind: "old-initial-backup",
    backupId: listedIdOf(plan.point),
    last: lastBackup!,
  } as const;
  if (newestRestore instanceof NoSuchBackupError) return { ...refusal, doubt: newestRestore.message };
  return isSameState(newestRestore.plan, plan)
    ? "allowed"
    : { ...refusal, newest: listedIdOf(newestRestore.plan.point) };
}

function isSameState(a: RestorePlan, b: RestorePlan): boolean {
  return (
    a.history.id === b.history.id && a.point.revision === b.point.revision && a.point.index === b.point.index
  );
}
