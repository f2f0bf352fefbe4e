import type { BackupRepository, RestorePlan, RestoreWish } from "@quorate/backup";
import { AccessChoiceError, chooseAccess, type Access } from "@quorate/restore";
import { timeText } from "../../terminal/time-text";
import { commandWith, refusal } from "./refusal";
import type { RestoreFlags } from "./restore-flags";

/**
 * Calls {@link chooseAccess}, and turns its refusal into a message that has the command line for each choice.
 *
 * @throws {CommandError}
 */
export async function restoredAccess(
  { repository, wish }: { readonly repository: BackupRepository; readonly wish: RestoreWish },
  plan: RestorePlan,
  usersFrom: RestoreFlags["usersFrom"],
): Promise<Access | undefined> {
  try {
    return await chooseAccess(repository, wish, plan, usersFrom);
  } catch (error) {
    if (!(error instanceof AccessChoiceError)) throw error;
    const choices = error.choices.map(({ side, backup, isAuthEnabled }) => {
      const state = `authentication ${isAuthEnabled ? "on" : "OFF, so that anybody can read all keys"}`;
      const description = `those of ${timeText(backup.createdAt)}, at revision ${backup.revision} (${state})`;
      return { what: description, command: commandWith(["--users-from"], ["--users-from", side]) };
    });
    throw refusal(error.message, choices);
  }
}
