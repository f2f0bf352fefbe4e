// The data directories that `quorate recover` works on.
import { accessSync, constants, existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { S3Files } from "@quorate/backup";
import { hasErrorCode } from "@quorate/base";
import type { RecoveryDirectory } from "@quorate/lifecycle";
import { defaultFolders, ownerOf } from "@quorate/member";
import { anchorOf, dataPlaceAt } from "@quorate/member-folder";
import { readSources } from "@quorate/raft-node";
import { readableMember } from "../../connection/installation";
import { becomeServiceUser } from "../../connection/service-user";
import { CommandError, usageError } from "../../terminal/command-error";
import { hasUnfinished } from "./finish-recovery";
import { holderOf } from "./survey";

export function readDirectory(path: string): RecoveryDirectory {
  const dataDir = dataPlaceAt(path);
  return {
    path,
    record: dataDir.read(),
    ids: anchorOf(dataDir.nodeDir),
    isSeparateNode: dataDir.isSeparateNode,
    isRunning: holderOf(path) !== undefined,
    hasUnfinishedRecovery: hasUnfinished(dataDir),
    hasEtcdData: existsSync(join(path, "member", "snap")),
  };
}

/** Returns the data directories to examine: those of `--data-dir`, else that of `ETCD_DATA_DIR`, else the default ones that exist. */
export function foldersOf(dataDirFlags: readonly string[] | undefined): string[] {
  const variable = process.env["ETCD_DATA_DIR"];
  const folders = dataDirFlags ?? (variable ? [variable] : defaultFolders().filter((folder) => existsSync(folder)));
  for (const folder of folders) expectReadable(folder);
  if (folders.length > 0) return [...new Set(folders.map((folder) => resolve(folder)))];
  throw usageError(
    "No member has its data here. Run this as root on the machine of a member, and give its --data-dir. If all disks are lost, use `quorate restore`.",
  );
}

/** If the command runs as root, switches to the user who owns the data directories. Root must read nothing in them, and open no file that they name. */
export async function becomeOwnerOfAll(
  folders: readonly string[],
  flags: Parameters<typeof becomeServiceUser>[1],
): Promise<void> {
  if (process.getuid?.() !== 0) return;
  if (new Set(folders.map((folder) => ownerOf(folder).uid)).size > 1)
    throw usageError(
      `${folders.join(", ")} belong to different users, so nothing was changed. Give --data-dir only for those of one user, or give them all to the member's user with chown -R.`,
    );
  await becomeServiceUser(ownerOf(folders[0]!), flags);
  for (const folder of folders)
    expectReadable(folder, "Its owner must be able to enter the directories above it.");
}

/** Fails if this user may not read a directory, because it would otherwise look empty. */
function expectReadable(folder: string, remedy = "Run the command as root, or as its owner."): void {
  try {
    accessSync(folder, constants.R_OK | constants.X_OK);
  } catch (error) {
    if (!hasErrorCode(error, ["EACCES", "EPERM"])) return;
    throw new CommandError(`${folder} can't be read, so nothing was changed. ${remedy}`);
  }
}

export function witnessFilesOf(folder: string): S3Files | undefined {
  const installed = readableMember();
  if (installed?.dataDir === folder) return installed.witnessFiles;
  try {
    return readSources(folder).witnessFiles;
  } catch {
    return undefined; // the search for backups has reported it
  }
}
