import { isDeepStrictEqual } from "node:util";
import {
  findSurroundingBackups,
  BackupCorruptError,
  BackupUnreadableError,
  readLastOfChain,
  type BackupChain,
  type BackupRepository,
  type RestorePlan,
  type RestoreRequest,
} from "@quorate/backup";
import { NO_AUTH_OR_QUOTAS, type AuthAndQuotas } from "@quorate/state-machine";
import { readAccess } from "./read-access";

/**
 * Selects the backup that users, roles and quotas are taken from: the last backup before the restore point,
 * or the first backup after it.
 */
export type AccessSide = "earlier" | "later";

/** A backup that the operator may choose as the source of the restored users, roles and quotas. */
interface AccessChoice {
  readonly side: AccessSide;
  readonly backup: BackupChain;
  readonly isAuthEnabled: boolean;
}

/** The backups don't show which users, roles and quotas a restore point had, so the user must choose. */
export class AccessChoiceError extends Error {
  override readonly name = "AccessChoiceError";
  readonly code = "access-choice";

  constructor(readonly choices: readonly AccessChoice[]) {
    const reason =
      choices.length < 2
        ? "Only one side of the restore point has a usable backup"
        : "Users, roles or quotas have changed between the backups before and after the restore point";
    super(`${reason}, so the backups can't tell which users, roles and quotas it had`);
  }
}

/**
 * "Access" means the users, roles and quotas. Returns the users, roles and quotas of the backup that
 * `usersFrom` selects. Returns `undefined` if no choice is needed, because the restore yields the users,
 * roles and quotas of the restore point anyway.
 *
 * @throws {AccessChoiceError}
 */
export async function chooseAccess(
  repository: BackupRepository,
  request: RestoreRequest,
  plan: RestorePlan,
  usersFrom: AccessSide | undefined,
): Promise<AuthAndQuotas | undefined> {
  const surroundingBackups = findSurroundingBackups(plan, request);
  if (surroundingBackups === undefined) return undefined;
  const readAccessOfBackup = (backupChain: BackupChain): Promise<AuthAndQuotas | undefined> =>
    readAccess(readLastOfChain(repository, backupChain)).catch((error: unknown) => {
      const isBackupUnusable = error instanceof BackupCorruptError || error instanceof BackupUnreadableError;
      // If the corrupt or unreadable backup is part of the chain being restored, rethrow, so that the caller
      // looks for another chain.
      if (isBackupUnusable && !plan.point.chain.includes(backupChain.chain.at(-1)!)) return undefined;
      throw error;
    });
  const accessBySide = {
    earlier: surroundingBackups.earlier && (await readAccessOfBackup(surroundingBackups.earlier)),
    later: await readAccessOfBackup(surroundingBackups.later),
  };
  // Without an earlier backup, compare with the empty state. The state counts every change of the users, so
  // if the later state is empty, there have never been any users.
  if (isDeepStrictEqual(accessBySide.earlier ?? NO_AUTH_OR_QUOTAS, accessBySide.later)) return undefined;
  const chosenAccess = usersFrom && accessBySide[usersFrom];
  if (chosenAccess !== undefined) return chosenAccess;
  const choices = (["earlier", "later"] as const).flatMap((side) => {
    const backup = surroundingBackups[side];
    const access = accessBySide[side];
    return backup && access ? [{ side, backup, isAuthEnabled: access.auth.isEnabled }] : [];
  });
  throw new AccessChoiceError(choices);
}
