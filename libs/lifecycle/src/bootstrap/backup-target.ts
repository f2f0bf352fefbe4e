/**
 * Keeps an empty cluster from bootstrapping while the backup target has backups of an earlier cluster of the
 * same name.
 *
 * Backups are the only trace of a cluster that has lost all its disks. A new, empty cluster would serve as if
 * the data had never existed, and its own backups would then be the newest ones.
 *
 * The operator overrides this check with a timestamp (`--ignore-backups-until`), and not with a flag that
 * says "begin anyway". Such a flag would stay in the settings, and would also ignore the new cluster's
 * backups after the next loss.
 */
import type { QueryResponses, Flags, ListedBackups } from "../inputs";
import { ask, refuse, wait, type Step } from "../step";

/**
 * Whether the backup target has no backups except those that the operator has chosen to ignore.
 *
 * @param ignoreUntil The value of `--ignore-backups-until`.
 */
export function areAllBackupsIgnored(
  { last: lastBackup, listedAt }: ListedBackups,
  ignoreUntil: number | undefined,
): boolean {
  // A value of `--ignore-backups-until` in the future is not accepted, because it would also cover backups
  // that are yet to be made. One exception: a value up to the time of the last backup is accepted even if
  // that time lies in the future. The backup agent's clock may have been ahead.
  return (
    lastBackup === undefined ||
    (ignoreUntil !== undefined &&
      lastBackup.time <= ignoreUntil &&
      ignoreUntil <= Math.max(listedAt, lastBackup.time))
  );
}

/**
 * The results of an initial member's checks of `--backup-target` and `--initial-backup`. A field is missing
 * if its check has not run yet.
 */
export type BackupFindings = {
  readonly [Name in "backups" | "initialBackup"]?: QueryResponses[Name] | undefined;
};

/**
 * Checks that `--backup-target` and `--initial-backup` allow bootstrapping a new cluster.
 *
 * The check must run before the member stores the initial members' agreement to bootstrap. After that, the
 * member is bound to the new cluster. A member that fails the check must stay unbound, so that it can join
 * the old cluster if that cluster comes back.
 *
 * @returns The next step, or `undefined` if a new cluster is allowed.
 */
export function checkBackupTarget(
  flags: Pick<Flags, "hasInitialBackup" | "backupTarget" | "ignoreBackupsUntil">,
  { backups, initialBackup }: BackupFindings,
): Step | undefined {
  if (flags.hasInitialBackup === true && initialBackup !== "allowed")
    return initialBackup === undefined ? ask({ about: "initialBackup" }) : refuse(initialBackup);
  if (flags.backupTarget === undefined) return undefined;
  if (backups === undefined) return ask({ about: "backups" });
  if (backups.kind !== "listed") return wait({ kind: "target-unreadable", problem: backups.problem });
  return areAllBackupsIgnored(backups, flags.ignoreBackupsUntil)
    ? undefined
    : refuse({ kind: "has-backups", last: backups.last! });
}
