import { isDeepStrictEqual } from "node:util";
import {
  accessSidesOf,
  BackupDamagedError,
  BackupUnreadableError,
  readEnd,
  type BackupChain,
  type BackupRepository,
  type RestorePlan,
  type RestoreWish,
} from "@quorate/backup";
import { NO_ACCESS, readAccess, type Access } from "@quorate/restore";
import { timeText } from "../../terminal/time-text";
import { commandWith, refusal } from "./refusal";
import type { RestoreFlags } from "./restore-flags";

/**
 * Returns the users, roles and quotas that `usersFrom` has chosen. Returns `undefined` if the restore already ends with those that the restore point had.
 *
 * @throws {CommandError} The backups don't show which ones the restore point had, and the user hasn't chosen.
 */
export async function restoredAccess(
  { repository, wish }: { readonly repository: BackupRepository; readonly wish: RestoreWish },
  plan: RestorePlan,
  usersFrom: RestoreFlags["usersFrom"],
): Promise<Access | undefined> {
  const sides = accessSidesOf(plan, wish);
  if (sides === undefined) return undefined;
  const read = (side: BackupChain): Promise<Access | undefined> =>
    readAccess(readEnd(repository, side)).catch((error: unknown) => {
      const isLost = error instanceof BackupDamagedError || error instanceof BackupUnreadableError;
      // If the lost backup is part of the restored chain, rethrow, so that the caller looks for another chain.
      if (isLost && !plan.point.chain.includes(side.chain.at(-1)!)) return undefined;
      throw error;
    });
  const accessBySide = { earlier: sides.earlier && (await read(sides.earlier)), later: await read(sides.later) };
  // A cluster that has no users has never had any, because each change of them is counted.
  if (isDeepStrictEqual(accessBySide.earlier ?? NO_ACCESS, accessBySide.later)) return undefined;
  const chosen = usersFrom && accessBySide[usersFrom];
  if (chosen !== undefined) return chosen;
  const choices = (["earlier", "later"] as const).flatMap((name) => {
    const side = sides[name];
    const access = accessBySide[name];
    if (side === undefined || access === undefined) return [];
    const state = `authentication ${access.auth.isEnabled ? "on" : "OFF, so that anybody can read all keys"}`;
    const description = `those of ${timeText(side.createdAt)}, at revision ${side.revision} (${state})`;
    return { what: description, command: commandWith(["--users-from"], ["--users-from", name]) };
  });
  const reason =
    choices.length < 2
      ? "Only one side of the restore point has a usable backup"
      : "Users, roles or quotas have changed between the backups before and after the restore point";
  throw refusal(`${reason}, so the backups can't tell which users, roles and quotas it had`, choices);
}
