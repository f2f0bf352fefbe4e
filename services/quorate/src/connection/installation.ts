/**
 * Reads what `quorate init` has set up on this machine: a member's settings, or the administrator's
 * directory.
 */
import { existsSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { s3FilesFromEnv, type S3Files } from "@quorate/backup";
import { hasErrorCode, messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import type { KnownBackups } from "@quorate/raft-node";
import { AdminFiles } from "../installation/admin-files";
import {
  DATA_DIRECTORY,
  systemdDropInPath,
  LOCAL_BACKUPS_DIRECTORY,
  MEMBER_UNITS,
  PORTS,
  RESTORE_SETTINGS_FILE,
  urlOf,
} from "../installation/layout";
import { membersWithoutList } from "../migrations/installed-members";
import { CommandError } from "../terminal/command-error";
import type { ConnectionFlags } from "./cluster-address";

/** The location of backups, and the key and credential files that are needed to read them. */
export interface BackupAccess extends Pick<KnownBackups, "target" | "encryptionKeyFile"> {
  readonly s3Files?: S3Files | undefined;
}

/** The member that `quorate init` and its `install.sh` have set up on this machine. */
export interface InstalledMember {
  /** The directory that contains the member's configuration files. */
  readonly configDir: string;
  /** The name of the member's systemd unit. */
  readonly unit: string;
  readonly cluster: string;
  readonly name: string;
  readonly dataDir: string;
  /** The OS user that the member's systemd units run as. */
  readonly owner: { readonly uid: number; readonly gid: number };
  /**
   * All members of the cluster, in the format of `--initial-cluster`. `undefined` if the configuration
   * doesn't list them.
   */
  readonly members: string | undefined;
  readonly backups: BackupAccess | undefined;
  /** The S3 settings with which the member accesses the witness, if the witness is stored in S3. */
  readonly witnessFiles: S3Files;
}

/**
 * The directory `admin/` that `quorate init` writes for the administrator, with the settings for reaching the
 * cluster and its backups.
 */
export interface AdminDirectory {
  readonly cluster: string;
  /** The flags for logging in to the cluster's brokers. */
  readonly login: ConnectionFlags;
  readonly backups: BackupAccess;
}

/**
 * Returns the member that `install.sh` has set up on this machine, with the settings from its systemd
 * environment files.
 *
 * @param fileSystemRoot The root of the file system. Tests pass a different directory.
 * @throws {CommandError} There is such a member, but this user may not read its settings.
 */
export function installedMember(fileSystemRoot = "/"): InstalledMember | undefined {
  const systemdUnit = MEMBER_UNITS.findLast((candidate) =>
    existsSync(join(fileSystemRoot, systemdDropInPath(candidate))),
  );
  const [generatedFile, ...overrideFiles] =
    systemdUnit === undefined ? [] : listEnvironmentFiles(fileSystemRoot, systemdUnit);
  if (systemdUnit === undefined || generatedFile === undefined) return undefined;
  const memberVariables = readEnvironmentFiles([generatedFile, ...overrideFiles]);
  const { ETCD_NAME: name, ETCD_INITIAL_CLUSTER_TOKEN: cluster } = memberVariables;
  if (name === undefined || cluster === undefined) return undefined;
  const backupAgentVariables = readEnvironmentFiles(
    listEnvironmentFiles(fileSystemRoot, `backup-agent@${name}`),
  );
  const { QUORATE_TARGET: target, QUORATE_ENCRYPTION_KEY_FILE: encryptionKeyPath } = backupAgentVariables;
  const configDir = dirname(generatedFile);
  const { uid, gid } = statSync(generatedFile);
  return {
    configDir,
    unit: systemdUnit,
    cluster,
    name,
    owner: { uid, gid },
    dataDir: join(fileSystemRoot, DATA_DIRECTORY),
    members:
      readEnvironmentFiles([join(configDir, RESTORE_SETTINGS_FILE)])["MEMBERS"] ??
      membersWithoutList(memberVariables),
    backups: target
      ? {
          target,
          encryptionKeyFile: encryptionKeyPath || undefined,
          s3Files: toS3Settings(backupAgentVariables),
        }
      : undefined,
    witnessFiles: toS3Settings(memberVariables),
  };
}

let cachedMember: InstalledMember | undefined;
let cachedAdminDirectory: ReturnType<typeof readAdminDirectory> | undefined;

/**
 * Reads and caches the settings for {@link readableMember} and {@link adminDirectory}. Call this before
 * dropping root privileges, because some of the files may be readable only by root.
 *
 * @returns The object that {@link adminDirectory} returns from now on. The caller may replace the paths in
 *   it.
 */
export function cacheInstallation(): AdminDirectory | undefined {
  cachedMember = readableMember();
  const adminDirectoryPath = process.env["QUORATE_ADMIN_DIR"];
  try {
    cachedAdminDirectory = adminDirectoryPath ? readAdminDirectory(adminDirectoryPath) : undefined;
  } catch (error) {
    // Ignore a missing or corrupt directory for now. `adminDirectory` reads it again when it is needed, and
    // reports the error then.
    if (!(error instanceof CommandError)) throw error;
  }
  return cachedAdminDirectory?.directory;
}

/** Like {@link installedMember}, but returns `undefined` if this user may not read the settings. */
export function readableMember(): InstalledMember | undefined {
  try {
    return cachedMember ?? installedMember();
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

/**
 * Returns the administrator's directory that `QUORATE_ADMIN_DIR` names (`admin/env.sh` sets that variable).
 *
 * Returns `undefined` if `endpoints` contains an address of another cluster. That happens when somebody
 * sources `admin/env.sh`, and then points `ETCDCTL_ENDPOINTS` at another cluster in the same shell.
 *
 * @throws {CommandError} The directory is missing or corrupt.
 */
export function adminDirectory(
  env: NodeJS.ProcessEnv,
  endpoints = env["ETCDCTL_ENDPOINTS"],
): AdminDirectory | undefined {
  const adminDirectoryPath = env["QUORATE_ADMIN_DIR"];
  if (!adminDirectoryPath) return undefined;
  const { addresses, directory } = cachedAdminDirectory ?? readAdminDirectory(adminDirectoryPath);
  const belongsToCluster = (url: string): boolean =>
    addresses.includes(url.replace(/^(?:https:\/\/)?/, "https://"));
  return endpoints && !endpoints.split(",").every(belongsToCluster) ? undefined : directory;
}

/**
 * Reads the administrator's directory that `quorate init` wrote. Also returns the client URLs of that
 * cluster's members.
 */
function readAdminDirectory(path: string): {
  readonly addresses: readonly string[];
  readonly directory: AdminDirectory;
} {
  const adminFiles = new AdminFiles(path);
  const clusterPlan = adminFiles.readPlan();
  if (clusterPlan === undefined)
    throw new CommandError(
      `QUORATE_ADMIN_DIR is ${path}, but quorate init has written nothing there. Run it again, and read its env.sh.`,
    );
  const clientUrls = clusterPlan.members.map(({ hosts }) => urlOf("https", hosts, PORTS.clients));
  const { cacert, cert, key } = adminFiles.certificate;
  const directory: AdminDirectory = {
    cluster: clusterPlan.cluster,
    login: {
      natsUrl: clusterPlan.members.map(({ hosts }) => urlOf("tls", hosts, PORTS.nats)).join(),
      cluster: clusterPlan.cluster,
      brokerCredentials: adminFiles.natsSecret,
      brokerTrustedCaFile: cacert,
      brokerCertFile: cert,
      brokerKeyFile: key,
    },
    backups: {
      target: clusterPlan.backupTarget ?? LOCAL_BACKUPS_DIRECTORY,
      encryptionKeyFile: adminFiles.backupKey,
      s3Files: existsSync(adminFiles.s3Credentials)
        ? { credentialsFile: adminFiles.s3Credentials }
        : undefined,
    },
  };
  return { addresses: clientUrls, directory };
}

function toS3Settings(variables: Readonly<Record<string, string>>): S3Files {
  return { ...s3FilesFromEnv(variables), variables };
}

/** Returns the environment files that a systemd unit's drop-in lists. Later files override earlier files. */
function listEnvironmentFiles(root: string, unit: string): string[] {
  const lines = readSettingsText(join(root, systemdDropInPath(unit))).matchAll(
    /^EnvironmentFile=-?(\/.*)$/gm,
  );
  return [...lines].map(([, path]) => join(root, path!));
}

/**
 * Reads environment files with lines of `NAME=VALUE`. Supports the quoting rules that systemd and shells have
 * in common.
 */
function readEnvironmentFiles(files: readonly string[]): Record<string, string> {
  const lines = files.flatMap((file) => [...readSettingsText(file).matchAll(/^[ \t]*(\w+)[ \t]*=(.*)$/gm)]);
  const unquote = (value: string): string =>
    /^'(.*)'$/.exec(value)?.[1] ?? /^"(.*)"$/.exec(value)?.[1]?.replaceAll(/\\(["$`\\])/g, "$1") ?? value;
  return Object.fromEntries(lines.map(([, name, value]) => [name!, unquote(value!.trim())]));
}

function readSettingsText(path: string): string {
  try {
    return readSmallFile(path).toString();
  } catch (cause) {
    if (hasErrorCode(cause, ["ENOENT", "ENOTDIR"])) return "";
    throw new CommandError(
      `Can't read the settings of this machine's member: ${messageOf(cause)}. Run the command as root.`,
      1,
      { cause },
    );
  }
}
