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

/** The backup before a restore point, or the one after it. */
export type AccessSide = "earlier" | "later";

/** A backup whose users, roles and quotas the user may choose. */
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
 * Returns the users, roles and quotas that `usersFrom` has chosen. Returns `undefined` if the restore already
 * ends with those that the restore point had.
 *
 * @throws {AccessChoiceError}
 */
export async function chooseAccess(
  repository: BackupRepository,
  request: RestoreRequest,
  plan: RestorePlan,
  usersFrom: AccessSide | undefined,
): Promise<AuthAndQuotas | undefined> {
  const sides = findSurroundingBackups(plan, request);
  if (sides === undefined) return undefined;
  const read = (side: BackupChain): Promise<AuthAndQuotas | undefined> =>
    readAccess(readLastOfChain(repository, side)).catch((error: unknown) => {
      const isLost = error instanceof BackupCorruptError || error instanceof BackupUnreadableError;
      // If the lost backup is part of the restored chain, rethrow, so that the caller looks for another
      // chain.
      if (isLost && !plan.point.chain.includes(side.chain.at(-1)!)) return undefined;
      throw error;
    });
  const accessBySide = {
    earlier: sides.earlier && (await read(sides.earlier)),
    later: await read(sides.later),
  };
  // A cluster that has no users has never had any, because each change of them is counted.
  if (isDeepStrictEqual(accessBySide.earlier ?? NO_AUTH_OR_QUOTAS, accessBySide.later)) return undefined;
  const chosen = usersFrom && accessBySide[usersFrom];
  if (chosen !== undefined) return chosen;
  const choices = (["earlier", "later"] as const).flatMap((side) => {
    const backup = sides[side];
    const access = accessBySide[side];
    return backup && access ? [{ side, backup, isAuthEnabled: access.auth.isEnabled }] : [];
  });
  throw new AccessChoiceError(choices);
}
