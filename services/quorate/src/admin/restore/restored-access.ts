import { isDeepStrictEqual } from "node:util";
import {
  accessSidesOf,
  readEnd,
  type BackupChain,
  type BackupRepository,
  type RestorePlan,
  type RestoreWish,
} from "@quorate/backup";
import { NO_ACCESS, readAccess, type Access } from "@quorate/restore";
import { repeatedCommand } from "../../terminal/repeated-command";
import { timeText } from "./point-notes";
import { refusal } from "./refusal";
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
  const read = (side: BackupChain): Promise<Access> => readAccess(readEnd(repository, side));
  const found = { earlier: sides.earlier && (await read(sides.earlier)), later: await read(sides.later) };
  // Users can't go back to none without a trace, because each change is counted.
  if (isDeepStrictEqual(found.earlier ?? NO_ACCESS, found.later)) return undefined;
  const chosen = usersFrom && found[usersFrom];
  if (chosen !== undefined) return chosen;
  const choices = (["earlier", "later"] as const).flatMap((name) => {
    const [side, access] = [sides[name], found[name]];
    if (side === undefined || access === undefined) return [];
    const state = `authentication ${access.auth.isEnabled ? "on" : "OFF, so that anybody can read all keys"}`;
    const what = `those of ${timeText(side.createdAt)}, at revision ${side.revision} (${state})`;
    return { what, command: repeatedCommand(["--users-from"], ["--users-from", name]) };
  });
  const why =
    sides.earlier === undefined
      ? "No backup is older than the restore point"
      : "Users, roles or quotas have changed between the backups before and after the restore point";
  throw refusal(`${why}, so the backups can't tell which users, roles and quotas it had`, choices);
}
