/**
 * Backups are the only trace of a cluster that has lost all its disks. An empty cluster of the same name
 * would serve as if the data had never existed, and its backups would then be the newest.
 *
 * The operator gives up backups by their time, and not by a flag that says "begin anyway". Such a flag stays
 * in the settings, and would also give up the backups of the new cluster at the next loss.
 */
import type { QueryResponses, Flags, ListedBackups } from "../inputs";
import { ask, refuse, wait, type Step } from "../step";

/**
 * Whether the backup target has no backups except those that the operator has chosen to ignore.
 *
 * @param until The value of `--ignore-backups-until`.
 */
export function areAllBackupsIgnored({ last, listedAt }: ListedBackups, until: number | undefined): boolean {
  // A time in the future is not accepted, because it would also cover later backups. But the clock of a
  // backup agent may have been ahead.
  return (
    last === undefined ||
    (until !== undefined && last.time <= until && until <= Math.max(listedAt, last.time))
  );
}

/** What an initial member has found out about backups. */
export type BackupFindings = {
  readonly [Name in "backups" | "initialBackup"]?: QueryResponses[Name] | undefined;
};

/**
 * Checks that the backup target and the initial backup allow a new cluster. This comes before the agreement,
 * which binds every later start: a refused initial member must still be able to join a cluster that comes
 * back.
 *
 * @returns The next step, or `undefined` if they allow a new cluster.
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
