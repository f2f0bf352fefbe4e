/** `quorate restore` without `--from`, on a machine that `quorate init` has set up. */
import { accessSync, constants, existsSync, lchownSync, mkdirSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { listedIdOf, NoSuchBackupError, type RestorePoint } from "@quorate/backup";
import { printable } from "@quorate/base";
import { listDataDirectory } from "@quorate/options";
import { readableMember, type InstalledMember } from "../../connection/installation";
import { becomeServiceUser } from "../../connection/service-user";
import { LOCAL_BACKUPS_DIRECTORY } from "../../installation/layout";
import { CommandError, usageError } from "../../terminal/command-error";
import { commandName } from "../../terminal/command-name";
import { isoTimeText } from "../../terminal/time-text";
import { findRememberedBackups } from "./remembered-backups";
import type { RestoreLayout } from "./layouts";
import type { GivenRestoreFlags } from "./missing-flags";
import { toAlternative, restoreRefusalError, commandWithPointFlags } from "./refusal";
import type { RestoreFlags } from "./restore-flags";
import { openRestorePoint, type OpenRestorePoint } from "./restore-point";

/**
 * Fills in missing flags from the settings that `quorate init` installed on this machine.
 *
 * @throws {CommandError} A required value is missing from the settings too.
 */
export function withInstalledDefaults(
  flags: GivenRestoreFlags,
  installedMember: InstalledMember,
): GivenRestoreFlags {
  const { configDir, cluster, name, dataDir, members, backups } = installedMember;
  if (backups === undefined)
    throw usageError(`The settings in ${configDir} name no backup target. Give --from.`);
  const needsMembersFromSettings = flags.sameMembers !== true && flags.initialCluster === undefined;
  if (needsMembersFromSettings && members === undefined)
    throw usageError(
      `The settings in ${configDir} don't list the members. Run quorate init and this machine's install.sh again, or give --same-members.`,
    );
  const { target: from, encryptionKeyFile, s3Files } = backups;
  return {
    from,
    name,
    dataDir,
    clusterOf: cluster,
    initialClusterToken: cluster,
    ...(encryptionKeyFile && { encryptionKeyFile }),
    ...(s3Files && { s3Files }),
    ...(needsMembersFromSettings && { initialCluster: members! }),
    ...flags,
  };
}

/**
 * Checks that the installed member's data directory is empty, or can be created. The systemd units use only
 * this directory, so the usual advice to choose another directory would not help.
 *
 * @throws {CommandError} The directory is not empty, or can't be created.
 */
export function requireEmptyDataDirectory({ dataDir, unit, name }: InstalledMember): void {
  if (existsSync(dataDir) && listDataDirectory(dataDir).length > 0)
    throw new CommandError(
      `${dataDir} is not empty, so nothing was changed. If it has the cluster's data, use \`${commandName()} recover\`, which keeps newer writes. ` +
        `Otherwise stop all members and agents (here: \`systemctl stop ${unit} backup-agent@${name}\`), move that directory away, and try again.`,
    );
  if (process.getuid?.() !== 0 && !existsSync(dirname(dataDir)))
    throw new CommandError(`Only root can create ${dirname(dataDir)}. Run the command as root.`);
}

/**
 * Opens the restore point, and checks it against what this machine has recorded about the backups.
 *
 * @throws {CommandError} There is no such point, or it may not be the newest.
 */
export async function openKnownPoint(
  flags: RestoreFlags,
  usesInstalledSettings: boolean,
): Promise<OpenRestorePoint> {
  const rememberedBackups = await findRememberedBackups(
    { target: flags.from, s3Files: flags.s3Files },
    undefined,
  );
  const restorePoint = await openRestorePoint({ ...flags, remembered: rememberedBackups }).catch(
    (cause: unknown) => {
      if (!(cause instanceof NoSuchBackupError) || !usesInstalledSettings) throw cause;
      throw new CommandError(
        `${cause.message.replace(/\.$/, "")}. The target in this machine's settings is ${flags.from}.`,
        1,
        { cause },
      );
    },
  );
  if (restorePoint.request.target !== "newest" || !isPerMachineTarget(flags.from)) return restorePoint;
  await restorePoint[Symbol.asyncDispose]();
  throw restoreRefusalError(
    `Each machine has a ${LOCAL_BACKUPS_DIRECTORY} of its own, with the backups from when its agent was active. Another one may have later backups: ` +
      `compare \`${commandName()} backup list --from ${LOCAL_BACKUPS_DIRECTORY}\` on all, and restore where the revision is highest`,
    [toAlternative(restorePoint, commandWithPointFlags)],
  );
}

/**
 * Returns true if the cluster has several machines, and each keeps backups in a directory on its own disk.
 * `quorate init --local-backups` sets up such a cluster.
 */
function isPerMachineTarget(from: string): boolean {
  const member = resolve(from) === LOCAL_BACKUPS_DIRECTORY ? readableMember() : undefined;
  return member?.backups?.target === LOCAL_BACKUPS_DIRECTORY && (member.members?.includes(",") ?? true);
}

/**
 * Switches from root to the service user, which the systemd units run as. The service user can edit the
 * settings that give the paths of the backups and their keys, so opening those paths as root would be unsafe.
 * If the restore writes to the installed member's data directory, the service user is first made its owner,
 * as systemd would do.
 *
 * @throws {CommandError} The flags name a different data directory, which that user can't create.
 */
export async function becomeInstalledUser(
  { dataDir, owner, backups }: InstalledMember,
  flags: RestoreFlags,
): Promise<void> {
  if (process.getuid?.() !== 0) return;
  if (flags.dataDir === dataDir) {
    mkdirSync(dirname(dataDir), { recursive: true, mode: 0o700 });
    for (const path of [dirname(dataDir), dataDir].filter((candidate) => existsSync(candidate)))
      lchownSync(path, owner.uid, owner.gid);
  }
  // `becomeServiceUser` reads the files that `flags` names before it drops root privileges. So `flags` must
  // not be passed if the path of the encryption key comes from the settings, because the service user can
  // edit that path.
  const isKeyPathFromSettings = flags.encryptionKeyFile === backups?.encryptionKeyFile;
  if (isKeyPathFromSettings) await becomeServiceUser(owner);
  else await becomeServiceUser(owner, flags);
  if (flags.dataDir === dataDir || canCreate(flags.dataDir)) return;
  const keyFlagText =
    backups?.encryptionKeyFile === undefined ? "" : ` --encryption-key-file ${backups.encryptionKeyFile}`;
  throw new CommandError([
    `Without --from, the restore runs as the member's user, who can't write to ${flags.dataDir}. Nothing was changed.`,
    `Give a --data-dir that this user can create, such as /var/tmp/${basename(flags.dataDir)}.`,
    `Or restore as root: name the backups with --from ${printable(flags.from)}${printable(keyFlagText)}, and the member with --name and --same-members.`,
  ]);
}

/**
 * Returns true if this user may write to the directory or, if it doesn't exist, to its nearest existing
 * parent.
 */
function canCreate(path: string): boolean {
  if (!existsSync(path)) return canCreate(dirname(path));
  try {
    accessSync(path, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export function restorePlanText(
  point: RestorePoint,
  { from, name, dataDir }: RestoreFlags,
  { cluster, members }: RestoreLayout,
): string {
  return (
    `Backups: ${printable(from)}\n` +
    `Restore point: ${listedIdOf(point)}, revision ${point.revision}, written by ${isoTimeText(point.time)}\n` +
    `New cluster: ${cluster}, with the members ${members.map((member) => member.name).join(", ")}\n` +
    `This member: ${name}, in ${dataDir}\n`
  );
}
