/** The flags that tell a backup command where the backups are stored, and which key decrypts them. */
import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";
import {
  BackupKey,
  BackupRepository,
  listClusterNames,
  isExpectedBackupError,
  openBlobStore,
  type BlobStore,
  type RememberedBackup,
} from "@quorate/backup";
import { asError } from "@quorate/base";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { findInstallation } from "../../connection/cluster-resolver";
import { resolveClusterAddress } from "../../connection/cluster-resolver";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { NoAgentError } from "./broker-connection";
import { findTarget, activeAgentTarget } from "./find-target";
import { filterByCluster, findRememberedBackups } from "../restore/remembered-backups";
import { useS3Settings } from "../../connection/s3-settings";

export interface StoreFlags extends OutputFlags {
  /** The address of the backup target: a directory or an S3 URL. */
  readonly from?: string;
  readonly encryptionKeyFile?: string;
}

/** Creates a backup subcommand with the flags that locate and decrypt the backups. */
export function storeCommand(name: string): Command {
  return clusterCommand(name)
    .option("--from <url>", "store of the backups; default: the store of the active agent")
    .option(
      "--encryption-key-file <file>",
      "file with the key of the backups; default: that of the active agent",
    );
}

/**
 * What the cluster knows about its backup target: which backups should exist there, and which backup history
 * belongs to this cluster.
 */
export interface ClusterBackupInfo {
  /** The last backups that the cluster's agent and members have recorded for the target. */
  readonly remembered: readonly RememberedBackup[];
  /** The id of the running cluster's backup history, if its backup agent has responded. */
  readonly history: string | undefined;
}

/** Opens the backup repository that the flags select, runs `action` with it, and closes it. */
export async function withRepository<T>(
  flags: StoreFlags,
  action: (repository: BackupRepository, clusterBackupInfo: ClusterBackupInfo) => Promise<T>,
): Promise<T> {
  const discoveredTarget = flags.from === undefined ? await findTargetOrSuggestFrom(flags) : undefined;
  const { from = discoveredTarget!.target, encryptionKeyFile = discoveredTarget?.encryptionKeyFile } = flags;
  const encryptionKey =
    encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  using _s3Settings = await useS3Settings(from, discoveredTarget?.s3Files);
  if (discoveredTarget !== undefined && isAbsolute(from) && !existsSync(from))
    throw new CommandError(
      `The backups are in ${from} on the agent's machine, and this machine has no such directory. Mount the share, run the command there, or give --from.`,
    );
  await using store = await openBlobStore(from, { warn: printWarning });
  const cluster = discoveredTarget?.cluster ?? (await resolveClusterName(store, flags));
  const repository = new BackupRepository({ cluster, key: encryptionKey }, { store });
  // With --from, a running cluster is asked about its backups only if the flags or `admin/env.sh` (from
  // `quorate init`) name that cluster. A broker that happens to run on this machine may belong to another
  // cluster.
  const isClusterNamed = flags.dataDir !== undefined || findInstallation(flags) !== undefined;
  const agentTarget = discoveredTarget ?? (isClusterNamed ? await activeAgentTarget(flags) : undefined);
  const rememberedBackups = await findRememberedBackups(
    { target: from, s3Files: discoveredTarget?.s3Files },
    flags.dataDir,
    agentTarget,
  );
  const ownBackups = filterByCluster(rememberedBackups, cluster);
  // Take the id of the cluster's backup history only from a running agent. The id that a stopped member has
  // recorded may be outdated. Only the records of a running agent have `createdAt`.
  const reportedByAgent = ownBackups.find(({ createdAt }) => createdAt !== undefined);
  const historyId = discoveredTarget?.status?.histories?.own ?? reportedByAgent?.history;
  return await action(repository, { remembered: ownBackups, history: historyId });
}

/**
 * Returns the name of the cluster whose backups the command should use. After a disaster no running cluster
 * can report its name, so the name is read from the blob store.
 *
 * @throws {CommandError} The store has only backups of other clusters, or has several and none is chosen.
 */
async function resolveClusterName(store: BlobStore, flags: StoreFlags): Promise<string> {
  if (flags.dataDir !== undefined) return (await resolveClusterAddress(flags)).cluster;
  const requestedName = flags.cluster ?? process.env["QUORATE_CLUSTER"];
  const clusters = await listClusterNames(store, printWarning);
  const [firstName = "none"] = clusters;
  if (clusters.length === 0 || (requestedName ? clusters.includes(requestedName) : clusters.length === 1))
    return requestedName || firstName;
  const names = clusters.map((name) => `"${name}"`).join(", ");
  throw requestedName
    ? new CommandError(
        `There are no backups of the cluster "${requestedName}" in ${store.location}, only of ${names}. Give another --cluster.`,
      )
    : usageError(
        `There are backups of several clusters in ${store.location}: ${names}. Choose one with --cluster.`,
      );
}

function findTargetOrSuggestFrom(flags: OutputFlags): ReturnType<typeof findTarget> {
  return findTarget(flags).catch((cause: unknown) => {
    if (!(cause instanceof CommandError) || cause.exitCode === 2 || cause instanceof NoAgentError)
      throw cause;
    const message = `${cause.message} Without a cluster, name the store of the backups: --from DIRECTORY, or --from s3://BUCKET/PREFIX.`;
    throw new CommandError(message, cause.exitCode, { cause });
  });
}

/** Runs `action`, and turns expected backup errors into a `CommandError`. */
export async function withBackupErrors(action: () => Promise<void>): Promise<void> {
  try {
    await action();
  } catch (thrown) {
    const error = asError(thrown);
    if (isExpectedBackupError(error)) throw new CommandError(`${error.message}.`, 1, { cause: error });
    throw thrown;
  }
}
