/**
 * `--initial-backup` tends to stay in the flags. If all disks are lost months later, the old backup would be restored again, beside the
 * backups that the cluster has made since. So the named backup must be the newest state under the new cluster's own name.
 */
import {
  historiesOf,
  judgeTarget,
  listedIdOf,
  NoSuchBackupError,
  type BackupRecord,
  type BackupRepository,
  type ListedTarget,
  type RestorePlan,
} from "@quorate/backup";
import {
  areBackupsGivenUp,
  isSameCluster,
  type ClusterIdentity,
  type ListedBackups,
  type RefusalReason,
} from "@quorate/lifecycle";
import { lastBackupOf } from "./last-backup";

export interface Founding {
  /** The cluster that begins. Its faster founders may have made backups already, which don't count. */
  readonly identity: ClusterIdentity;
  /** The state with which it begins. */
  readonly plan: RestorePlan;
  /** `--ignore-backups-until`, in milliseconds since 1970. */
  readonly ignoreUntil: number | undefined;
}

/**
 * @param repository The backups under the name of the new cluster.
 * @returns `undefined` if the cluster leaves out no backups but those that the operator has given up.
 */
export async function findLaterBackups(
  repository: BackupRepository,
  { identity, plan, ignoreUntil }: Founding,
): Promise<RefusalReason | undefined> {
  let last: ListedBackups["last"];
  const others: Parameters<typeof judgeTarget>[0] = {
    list: async (wantsMarks) => without(identity, await repository.list(wantsMarks)),
    find: (backup) => repository.find(backup),
  };
  const newest = await judgeTarget(others, ({ manifests, problems, unfinished }) => {
    last = lastBackupOf([...[...manifests, ...problems].map(({ id }) => id), ...unfinished]);
    return { target: "newest" };
  }).catch((error: unknown) => {
    if (error instanceof NoSuchBackupError) return error;
    throw error;
  });
  if (areBackupsGivenUp({ kind: "listed", last, listedAt: Date.now() }, ignoreUntil)) return undefined;
  const refusal = { kind: "old-initial-backup", named: listedIdOf(plan.point), last: last! } as const;
  if (newest instanceof NoSuchBackupError) return { ...refusal, doubt: newest.message };
  return isSameState(newest.plan, plan) ? undefined : { ...refusal, newest: listedIdOf(newest.plan.point) };
}

function without(identity: ClusterIdentity, contents: ListedTarget): ListedTarget {
  const isOther = (backup: BackupRecord | undefined): boolean =>
    backup === undefined || !isSameCluster(backup.lineage ?? backup, identity);
  const manifests = contents.manifests.filter(isOther);
  const problems = contents.problems.filter(({ manifest, unverified }) => isOther(manifest ?? unverified));
  return { ...contents, manifests, problems, histories: historiesOf(manifests) };
}

function isSameState(one: RestorePlan, other: RestorePlan): boolean {
  return (
    one.history.id === other.history.id &&
    one.point.revision === other.point.revision &&
    one.point.index === other.point.index
  );
}
