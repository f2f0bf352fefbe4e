// The data directories that `quorate recover` works on.
import { accessSync, constants, existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { S3Files } from "@quorate/backup";
import { hasErrorCode } from "@quorate/base";
import type { RecoveryDirectory } from "@quorate/lifecycle";
import { defaultDirectories, ownerOf } from "@quorate/member";
import { readAnchor, dataDirectoryHandle } from "@quorate/member-directory";
import { readSources } from "@quorate/raft-node";
import { readableMember } from "../../connection/installation";
import { becomeServiceUser } from "../../connection/service-user";
import { CommandError, usageError } from "../../terminal/command-error";
import { hasPendingRecovery } from "./finish-recovery";
import { logLockHolder } from "./survey";

export function readRecoveryDirectory(path: string): RecoveryDirectory {
  const dataDir = dataDirectoryHandle(path);
  return {
    path,
    record: dataDir.read(),
    ids: readAnchor(dataDir.nodeDir),
    isSeparateNode: dataDir.isSeparateNode,
    isRunning: logLockHolder(path) !== undefined,
    hasUnfinishedRecovery: hasPendingRecovery(dataDir),
    hasEtcdData: existsSync(join(path, "member", "snap")),
  };
}

/**
 * Returns the data directories to examine. These are the `--data-dir` values if given, or else
 * `ETCD_DATA_DIR`, or else the default directories that exist.
 */
export function resolveDataDirectories(dataDirFlags: readonly string[] | undefined): string[] {
  const dataDirFromEnv = process.env["ETCD_DATA_DIR"];
  const directories =
    dataDirFlags ??
    (dataDirFromEnv ? [dataDirFromEnv] : defaultDirectories().filter((directory) => existsSync(directory)));
  for (const directory of directories) requireReadable(directory);
  if (directories.length > 0) return [...new Set(directories.map((directory) => resolve(directory)))];
  throw usageError(
    "No member has its data here. Run this as root on the machine of a member, and give its --data-dir. If all disks are lost, use `quorate restore`.",
  );
}

/**
 * If the command runs as root, switches to the user who owns the data directories. That user can change the
 * files in them, and the paths that those files name. So it would be unsafe to open any of them as root.
 */
export async function becomeOwnerOfAll(
  directories: readonly string[],
  flags: Parameters<typeof becomeServiceUser>[1],
): Promise<void> {
  if (process.getuid?.() !== 0) return;
  if (new Set(directories.map((directory) => ownerOf(directory).uid)).size > 1)
    throw usageError(
      `${directories.join(", ")} belong to different users, so nothing was changed. Give --data-dir only for those of one user, or give them all to the member's user with chown -R.`,
    );
  await becomeServiceUser(ownerOf(directories[0]!), flags);
  for (const directory of directories)
    requireReadable(directory, "Its owner must be able to enter the directories above it.");
}

/**
 * Throws if this user may not read a directory. Without this check, an unreadable directory would look empty.
 */
function requireReadable(directory: string, remedy = "Run the command as root, or as its owner."): void {
  try {
    accessSync(directory, constants.R_OK | constants.X_OK);
  } catch (error) {
    if (!hasErrorCode(error, ["EACCES", "EPERM"])) return;
    throw new CommandError(`${directory} can't be read, so nothing was changed. ${remedy}`);
  }
}

/** Returns the S3 settings with which the member in this data directory accesses its witness. */
export function findWitnessS3Files(directory: string): S3Files | undefined {
  const installedMember = readableMember();
  if (installedMember?.dataDir === directory) return installedMember.witnessFiles;
  try {
    return readSources(directory).witnessFiles;
  } catch {
    // The file that `readSources` reads is unreadable. `knownTargets` has already reported that.
    return undefined;
  }
}
