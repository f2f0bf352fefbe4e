/** How the commands that read a target find it, and how they show its errors. */
import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";
import {
  BackupKey,
  BackupRepository,
  clustersIn,
  openBlobStore,
  type BlobStore,
  type RememberedBackup,
} from "@quorate/backup";
import { asError } from "@quorate/base";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { installationOf } from "../../connection/cluster-resolver";
import { clusterAddressOf } from "../../connection/cluster-resolver";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { NoAgentError } from "./broker-connection";
import { findTarget, runningTarget } from "./find-target";
import { ofCluster, rememberedIn } from "../restore/remembered-backups";
import { useS3Settings } from "../../connection/s3-settings";

export interface StoreFlags extends OutputFlags {
  readonly from?: string;
  readonly encryptionKeyFile?: string;
}

export function storeCommand(name: string): Command {
  return clusterCommand(name)
    .option("--from <url>", "store of the backups; default: the store of the active agent")
    .option(
      "--encryption-key-file <file>",
      "file with the key of the backups; default: that of the active agent",
    );
}

/** What the cluster knows of a target. */
export interface TargetKnowledge {
  readonly remembered: readonly RememberedBackup[];
  /** The history of the running cluster, if its agent has answered. */
  readonly history: string | undefined;
}

export async function withRepository<T>(
  flags: StoreFlags,
  work: (repository: BackupRepository, knowledge: TargetKnowledge) => Promise<T>,
): Promise<T> {
  const found = flags.from === undefined ? await targetOf(flags) : undefined;
  const { from = found!.target, encryptionKeyFile = found?.encryptionKeyFile } = flags;
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  using _settings = await useS3Settings(from, found?.s3Files);
  if (found !== undefined && isAbsolute(from) && !existsSync(from))
    throw new CommandError(
      `The backups are in ${from} on the agent's machine, and this machine has no such directory. Mount the share, run the command there, or give --from.`,
    );
  await using store = await openBlobStore(from, { warn: printWarning });
  const cluster = found?.cluster ?? (await clusterOf(store, flags));
  const repository = new BackupRepository({ cluster, key }, { store });
  // With --from, only a cluster that the flags or admin/env.sh name is asked. A broker on this machine may be another one's.
  const isNamed = flags.dataDir !== undefined || installationOf(flags) !== undefined;
  const running = found ?? (isNamed ? await runningTarget(flags) : undefined);
  const remembered = await rememberedIn({ target: from, s3Files: found?.s3Files }, flags.dataDir, running);
  const own = ofCluster(remembered, cluster);
  // Only a running agent tells `createdAt`. The history that a stopped member remembers may have been replaced since.
  const ofAgent = own.find(({ createdAt }) => createdAt !== undefined);
  const history = found?.status?.histories?.own ?? ofAgent?.history;
  return await work(repository, { remembered: own, history });
}

/**
 * Returns the cluster whose backups are meant. On the worst day no cluster runs that could tell its name, but the store can.
 *
 * @throws {CommandError} There are only backups of others, or of several.
 */
async function clusterOf(store: BlobStore, flags: StoreFlags): Promise<string> {
  if (flags.dataDir !== undefined) return (await clusterAddressOf(flags)).cluster;
  const wanted = flags.cluster ?? process.env["QUORATE_CLUSTER"];
  const found = await clustersIn(store, printWarning);
  const [only = "none"] = found;
  if (found.length === 0 || (wanted ? found.includes(wanted) : found.length === 1)) return wanted || only;
  const names = found.map((name) => `"${name}"`).join(", ");
  throw wanted
    ? new CommandError(
        `There are no backups of the cluster "${wanted}" in ${store.place}, only of ${names}. Give another --cluster.`,
      )
    : usageError(
        `There are backups of several clusters in ${store.place}: ${names}. Choose one with --cluster.`,
      );
}

function targetOf(flags: OutputFlags): ReturnType<typeof findTarget> {
  return findTarget(flags).catch((cause: unknown) => {
    if (!(cause instanceof CommandError) || cause.exitCode === 2 || cause instanceof NoAgentError)
      throw cause;
    const message = `${cause.message} Without a cluster, name the store of the backups: --from DIRECTORY, or --from s3://BUCKET/PREFIX.`;
    throw new CommandError(message, cause.exitCode, { cause });
  });
}

/** Codes of errors that are shown without a stack. */
const EXPECTED: readonly unknown[] = [
  "backup-damaged",
  "backup-encryption-needed",
  "backup-format",
  "backup-key",
  "backup-unreadable",
  "key-file",
  "no-such-backup",
  "blob-store",
  "backup-aborted",
  "backup-source",
  "hash-mismatch",
  "replay-mismatch",
  "restore",
];

export function isExpected(error: unknown): error is Error {
  return error instanceof Error && "code" in error && EXPECTED.includes(error.code);
}

export async function explained(work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (thrown) {
    const error = asError(thrown);
    if (isExpected(error)) throw new CommandError(`${error.message}.`, 1, { cause: error });
    throw thrown;
  }
}
