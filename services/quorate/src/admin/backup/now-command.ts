import { BackupKey, locateBlobStore } from "@quorate/backup";
import { makeBackup, type BackupNotice } from "@quorate/backup-agent";
import { sizeText } from "@quorate/inspection";
import { SILENT_LOGGER } from "@quorate/telemetry";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { wantsJson, jsonLine, textLine, type JsonObject } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { commandName } from "../../terminal/command-name";
import { ProgressBar } from "../../terminal/progress-line";
import { parseRate } from "../../terminal/rate";
import { tuneForBulkData } from "../bulk-data";
import { summaryText } from "./backup-output";
import { BrokerConnection, type BackupNowRequest } from "./broker-connection";
import { withBackupErrors } from "./target-access";
import { useS3Settings } from "../../connection/s3-settings";

/** How long an interrupted backup may take to remove its partial data. */
const CLEANUP_TIMEOUT_MS = 3000;

/** Builds `quorate backup now`, which makes a backup through the agent or in this process. */
export function nowCommand(): Command {
  interface BackupNowFlags extends OutputFlags {
    readonly full?: boolean;
    readonly beginAnew?: true;
    readonly rate?: string;
    readonly target?: string;
    readonly encryptionKeyFile?: string;
    readonly unencrypted?: true;
  }
  return clusterCommand("now")
    .description("make an incremental backup: the changes since the last backup")
    .option("--full", "make a full backup")
    .option("--begin-anew", "make a full backup even if the target has lost the backups that it had")
    .option(
      "--rate <bytes>",
      "how much is read from the member per second, such as 100MiB; 0: no limit. An agent's --bytes-per-second still holds (default: that, or 8MiB)",
    )
    .option(
      "--target <url>",
      "make the backup without an agent and store it here: a directory, or s3://BUCKET/PREFIX?endpoint=…",
    )
    .option("--encryption-key-file <file>", "with --target: file with the encryption key")
    .option(
      "--unencrypted",
      "with --target: store the backup without an encryption key in a new target in S3, or after an encrypted backup",
    )
    .action((flags: BackupNowFlags) =>
      withBackupErrors(async () => {
        const isJson = wantsJson(flags);
        const { target, full = false, beginAnew } = flags;
        const bytesPerSecond = flags.rate === undefined ? undefined : parseRate(flags.rate);
        if (target === undefined && flags.encryptionKeyFile !== undefined)
          throw usageError("--encryption-key-file needs --target. The agent has its own key.");
        if (flags.unencrypted && (target === undefined || flags.encryptionKeyFile !== undefined))
          throw usageError("--unencrypted needs --target, and doesn't go with --encryption-key-file.");
        await using connection = await BrokerConnection.open(
          flags,
          target === undefined ? "admin" : "backup",
        );
        const progressBar = new ProgressBar(process.stderr);
        const onProgress = (notice: BackupNotice): void => showProgress(progressBar, notice);
        const pendingBackup =
          target === undefined
            ? backUpByAgent(connection, { full, beginAnew, bytesPerSecond }, onProgress)
            : backUpInProcess(
                connection,
                {
                  target,
                  full,
                  beginAnew,
                  bytesPerSecond,
                  keyFile: flags.encryptionKeyFile,
                  isUnencrypted: flags.unencrypted === true,
                },
                onProgress,
              );
        const backupOutcome = await pendingBackup.finally(() => progressBar.end());
        if (backupOutcome.kind === "failed")
          throw new CommandError(`The backup failed: ${backupOutcome.reason}.`);
        if ("hasLeader" in backupOutcome) {
          const storedStateText =
            backupOutcome.kind === "made"
              ? `What the members that answer have is stored in ${summaryText(backupOutcome.backup)}`
              : `The members that answer have nothing after ${summaryText(backupOutcome.since)}`;
          throw new CommandError(
            `The backups may lack acknowledged writes: no quorum answers, or its members lag. ${storedStateText}. \`${commandName()} doctor\` shows what the cluster lacks.`,
          );
        }
        if (isJson)
          return void process.stdout.write(jsonLine(JSON.parse(JSON.stringify(backupOutcome)) as JsonObject));
        if (backupOutcome.kind === "made")
          process.stdout.write(textLine(`Backed up: ${summaryText(backupOutcome.backup)}`));
        if (backupOutcome.kind === "nothing-new")
          process.stdout.write(textLine(`Nothing has changed since ${summaryText(backupOutcome.since)}`));
      }),
    );
}

async function backUpByAgent(
  connection: BrokerConnection,
  request: BackupNowRequest,
  onProgress: (notice: BackupNotice) => void,
): Promise<BackupNotice> {
  const onInterrupt = (): void => {
    printWarning(
      "The agent finishes a backup that it was asked for, and other backups wait for it. To stop it, restart the agent",
    );
    process.kill(process.pid, "SIGINT");
  };
  process.once("SIGINT", onInterrupt);
  return await connection.backUp(request, onProgress).finally(() => process.off("SIGINT", onInterrupt));
}

async function backUpInProcess(
  { transport, cluster, denied }: BrokerConnection,
  {
    target,
    full,
    beginAnew,
    bytesPerSecond,
    keyFile,
    isUnencrypted,
  }: BackupNowRequest & {
    readonly target: string;
    readonly keyFile: string | undefined;
    readonly isUnencrypted: boolean;
  },
  onProgress: (notice: BackupNotice) => void,
): Promise<BackupNotice> {
  const encryptionKey = keyFile === undefined ? undefined : await BackupKey.fromFile(keyFile);
  using _s3Settings = await useS3Settings(target);
  const location = await locateBlobStore(target, { create: true, warn: printWarning });
  await using store = await location.open();
  tuneForBulkData();
  const abortController = new AbortController();
  const abortBackup = (): void => {
    abortController.abort();
    // Close the blob store after a timeout, so that a hanging store doesn't delay the exit. Blobs that are
    // left behind don't count as a backup, and are garbage-collected later.
    setTimeout(() => void store[Symbol.asyncDispose](), CLEANUP_TIMEOUT_MS).unref();
  };
  process.once("SIGINT", abortBackup);
  process.once("SIGTERM", abortBackup);
  const pendingBackup = makeBackup(
    {
      cluster,
      key: encryptionKey,
      isUnencrypted,
      target: location.address,
      kind: full ? "full" : "incremental",
      acceptsLoss: beginAnew === true,
      bytesPerSecondMax: bytesPerSecond,
    },
    { transport, store, logger: SILENT_LOGGER },
    abortController.signal,
    (step) => onProgress({ kind: "progress", ...step }),
  );
  return await denied.guard(pendingBackup).catch(async (error: unknown) => {
    abortController.abort();
    await pendingBackup.catch(() => undefined);
    throw error;
  });
}

function showProgress(bar: ProgressBar, notice: BackupNotice): void {
  if (notice.kind !== "progress") return;
  const readOrWriteLabel = notice.phase === "write" ? "written" : "read back";
  const phaseLabel = notice.phase === "wait" ? "waiting" : readOrWriteLabel;
  bar.show(`${sizeText(notice.bytes)} ${phaseLabel}`, notice.share ?? 0);
}
