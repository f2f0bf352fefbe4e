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
 * Returns the users, roles and quotas that `usersFrom` has chosen; `undefined` if those with which the restore ends are the restore point's.
 *
 * @throws {CommandError} The backups can't tell, and nobody has chosen.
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
      // For a backup of the chain, the caller looks for another way.
      if (isLost && !plan.point.chain.includes(side.chain.at(-1)!)) return undefined;
      throw error;
    });
  const found = { earlier: sides.earlier && (await read(sides.earlier)), later: await read(sides.later) };
  // A cluster that has no users has never had any, because each change of them is counted.
  if (isDeepStrictEqual(found.earlier ?? NO_ACCESS, found.later)) return undefined;
  const chosen = usersFrom && found[usersFrom];
  if (chosen !== undefined) return chosen;
  const choices = (["earlier", "later"] as const).flatMap((name) => {
    const side = sides[name];
    const access = found[name];
    if (side === undefined || access === undefined) return [];
    const state = `authentication ${access.auth.isEnabled ? "on" : "OFF, so that anybody can read all keys"}`;
    const what = `those of ${timeText(side.createdAt)}, at revision ${side.revision} (${state})`;
    return { what, command: commandWith(["--users-from"], ["--users-from", name]) };
  });
  const why =
    choices.length < 2
      ? "Only one side of the restore point has a usable backup"
      : "Users, roles or quotas have changed between the backups before and after the restore point";
  throw refusal(`${why}, so the backups can't tell which users, roles and quotas it had`, choices);
}
