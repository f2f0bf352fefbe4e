import type { BackupRepository, RestorePlan, RestoreRequest } from "@quorate/backup";
import { AccessChoiceError, chooseAccess, type AuthAndQuotas } from "@quorate/restore";
import { timeText } from "../../terminal/time-text";
import { commandWith, restoreRefusalError } from "./refusal";
import type { RestoreFlags } from "./restore-flags";

/**
 * Calls {@link chooseAccess}, and turns its refusal into a message that has the command line for each choice.
 *
 * @throws {CommandError}
 */
export async function restoredAccess(
  { repository, request: wish }: { readonly repository: BackupRepository; readonly request: RestoreRequest },
  plan: RestorePlan,
  usersFrom: RestoreFlags["usersFrom"],
): Promise<AuthAndQuotas | undefined> {
  try {
    return await chooseAccess(repository, wish, plan, usersFrom);
  } catch (error) {
    if (!(error instanceof AccessChoiceError)) throw error;
    const choices = error.choices.map(({ side, backup, isAuthEnabled }) => {
      const state = `authentication ${isAuthEnabled ? "on" : "OFF, so that anybody can read all keys"}`;
      const description = `those of ${timeText(backup.createdAt)}, at revision ${backup.revision} (${state})`;
      return { description, command: commandWith(["--users-from"], ["--users-from", side]) };
    });
    throw restoreRefusalError(error.message, choices);
  }
}
