/**
 * Backups are the only trace of a cluster that has lost all its disks. An empty cluster of the same name would serve as if the data had
 * never existed, and its backups would then be the newest.
 *
 * The operator gives up backups by their time, and not by a flag that says "begin anyway". Such a flag stays in the settings, and would
 * also give up the backups of the new cluster at the next loss.
 */
import type { Answers, Facts, Flags, ListedBackups } from "../facts";
import { ask, refuse, wait, type Step } from "../step";

/** Whether there are no backups but those that the operator has given up. @param until `--ignore-backups-until`. */
export function areBackupsGivenUp({ last, listedAt }: ListedBackups, until: number | undefined): boolean {
  // A time in the future would not expire. But the clock of an agent may have been ahead.
  return (
    last === undefined ||
    (until !== undefined && last.time <= until && until <= Math.max(listedAt, last.time))
  );
}

/** Whether the target of this founder forbids a new cluster, or may do so. */
export function awaitsTarget(
  { backupTarget, ignoreBackupsUntil }: Pick<Flags, "backupTarget" | "ignoreBackupsUntil">,
  backups: Answers["backups"] | undefined,
): boolean {
  if (backupTarget === undefined) return false;
  return backups?.kind !== "listed" || !areBackupsGivenUp(backups, ignoreBackupsUntil);
}

/** @returns `undefined` if this founder's target allows a new cluster. */
export function checkTarget({ flags, heard: { backups } }: Facts): Step | undefined {
  if (!awaitsTarget(flags, backups)) return undefined;
  if (backups === undefined) return ask({ about: "backups" });
  return backups.kind === "listed"
    ? refuse({ kind: "has-backups", last: backups.last! })
    : wait({ kind: "target-unreadable", problem: backups.problem });
}
