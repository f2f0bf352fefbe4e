import type { BackupRepository, RestorePlan, RestoreRequest } from "@quorate/backup";
import { AccessChoiceError, chooseAccess, type AuthAndQuotas } from "@quorate/restore";
import { isoTimeText } from "../../terminal/time-text";
import { commandLineWith, restoreRefusalError } from "./refusal";
import type { RestoreFlags } from "./restore-flags";

/**
 * Returns the users, roles and quotas to restore from the backup that `--users-from` selects. Returns
 * `undefined` if no choice is needed, because the restore point's own users, roles and quotas are known.
 *
 * @throws {CommandError} The user must choose with `--users-from`. The message has the command line for each
 *   choice.
 */
export async function restoredAccess(
  { repository, request }: { readonly repository: BackupRepository; readonly request: RestoreRequest },
  plan: RestorePlan,
  usersFrom: RestoreFlags["usersFrom"],
): Promise<AuthAndQuotas | undefined> {
  try {
    return await chooseAccess(repository, request, plan, usersFrom);
  } catch (error) {
    if (!(error instanceof AccessChoiceError)) throw error;
    const choices = error.choices.map(({ side, backup, isAuthEnabled }) => {
      const authStateText = `authentication ${isAuthEnabled ? "on" : "OFF, so that anybody can read all keys"}`;
      const description = `those of ${isoTimeText(backup.createdAt)}, at revision ${backup.revision} (${authStateText})`;
      return { description, command: commandLineWith(["--users-from"], ["--users-from", side]) };
    });
    throw restoreRefusalError(error.message, choices);
  }
}
