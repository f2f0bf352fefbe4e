/** How the commands that read a target find it, and how they show its errors. */
import { BackupKey, BackupRepository, clustersIn, openBlobStore, type BlobStore } from "@quorate/backup";
import { targetAddressOf } from "@quorate/backup-agent";
import { asError } from "@quorate/base";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { clusterAddressOf } from "../../connection/connection";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { BrokerConnection } from "./broker-connection";

export interface StoreFlags extends OutputFlags {
  readonly from?: string;
  readonly encryptionKeyFile?: string;
}

export function storeCommand(name: string): Command {
  return clusterCommand(name)
    .option("--from <url>", "store of the backups; default: the store of the active agent")
    .option("--encryption-key-file <file>", "file with the key of the backups");
}

export async function withRepository<T>(
  flags: StoreFlags,
  work: (repository: BackupRepository) => Promise<T>,
): Promise<T> {
  const { from, encryptionKeyFile } = flags;
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  await using store = await openBlobStore(from ?? (await targetOfAgent(flags)), { warn: printWarning });
  const cluster = await clusterOf(store, flags);
  return await work(new BackupRepository({ cluster, key }, { store }));
}

/**
 * Returns the cluster whose backups are meant. On the worst day no cluster runs that could tell its name, but the store can.
 *
 * @throws {CommandError} There are only backups of others, or of several.
 */
async function clusterOf(store: BlobStore, flags: StoreFlags): Promise<string> {
  if (flags.from === undefined || flags.dataDir !== undefined) return (await clusterAddressOf(flags)).cluster;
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

async function targetOfAgent(flags: OutputFlags): Promise<string> {
  await using connection = await BrokerConnection.open(flags).catch((cause: unknown) => {
    if (!(cause instanceof CommandError) || cause.exitCode === 2) throw cause;
    const message = `${cause.message} Without a cluster, name the store of the backups: --from DIRECTORY, or --from s3://BUCKET/PREFIX.`;
    throw new CommandError(message, cause.exitCode, { cause });
  });
  return targetAddressOf(await connection.status("--from"));
}

/** Codes of errors that are shown without a stack. */
const EXPECTED: readonly unknown[] = [
  "backup-damaged",
  "backup-format",
  "backup-key",
  "backup-unreadable",
  "key-file",
  "no-such-backup",
  "blob-store",
  "backup-aborted",
  "backup-source",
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
