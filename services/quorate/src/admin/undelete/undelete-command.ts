import type { Command } from "commander";
import { clusterCommand, addKeyRangeOptions } from "../../connection/cluster-command";
import { usageError } from "../../terminal/command-error";
import { argToBytes } from "../../terminal/arg-bytes";
import { isSnapshotFile } from "../past/snapshot";
import { runUndo, type UndoFlags } from "./undo";
import { CONFIRMATIONS } from "./undo-plan";

export function undeleteCommand(): Command {
  return addKeyRangeOptions(clusterCommand("undelete"))
    .description(
      "show the keys that were deleted or, with --as-of, overwritten, and bring them back with --yes",
    )
    .argument("[key]", 'if you don\'t know it: --prefix ""', argToBytes)
    .option(
      "--as-of <time|revision>",
      "put the keys back as they were then, such as 10m (ago) or 2026-01-31T12:00:00Z; reads the backups if the history is compacted",
    )
    .option(
      "--kubernetes-namespace <name>",
      "with --as-of or a snapshot: all keys of this namespace; <key> is then the API server's prefix (/registry)",
    )
    .option("--plan <name>", "with --as-of: leave the keys alone that have changed since this plan was shown")
    .option(
      "--replace <prefix>",
      "with --as-of: also write the Kubernetes objects under this prefix that the plan leaves alone, as those that were created anew; may be repeated",
      appendFlagValue,
    )
    .option(
      "--rerun <prefix>",
      "also bring back the Jobs, CronJobs and Pods under this prefix that Kubernetes would run again; may be repeated",
      appendFlagValue,
    )
    .option(
      "--confirm <what>",
      `write although the plan names a danger, which you have dealt with: ${CONFIRMATIONS.join(", ")}; may be repeated`,
      appendFlagValue,
    )
    .option(
      "--rev <revision>",
      "all keys that were deleted after this revision, in place of the last deletion",
    )
    .option(
      "--from <url|file>",
      "store of backups: without --as-of, brings back the keys that its newest backup has and the cluster lacks; or a snapshot of etcd, also zipped: puts the keys back as they are in it",
    )
    .option("--backup <id>", "with --from: this backup")
    .option("--to-revision <revision>", "with --from: the state at this revision")
    .option(
      "--to-time <time>",
      "with --from: the state at this time, such as 10m (ago) or 2026-01-31T12:00:00Z",
    )
    .option("--cluster-of <name>", "with --from: the cluster that was backed up (the only one in the store)")
    .option(
      "--history <id>",
      "with --from: the history to read, if several clusters had that name (this cluster's)",
    )
    .option("--encryption-key-file <file>", "with --from: file with the key of the backups")
    .option("--show-secrets", "show the data of Kubernetes' Secrets in the plan")
    .option("--yes", "write the keys again, with the values that they had")
    .action(async (key: Uint8Array | undefined, flags: UndoFlags, command: Command) => {
      checkFlags(flags);
      if (key === undefined && flags.kubernetesNamespace === undefined)
        command.error("error: missing required argument 'key'", { code: "commander.missingArgument" });
      await runUndo(key, flags);
    });
}

function appendFlagValue(value: string, earlierValues: readonly string[] = []): string[] {
  return [...earlierValues, value];
}

/**
 * Validates the flags.
 *
 * @throws {CommandError} A flag has an invalid value, or doesn't apply to the chosen source: history, backups
 *   or snapshot.
 */
function checkFlags(flags: UndoFlags): void {
  const { asOf, from, rev } = flags;
  const anyRestorePointFlag = flags.backup ?? flags.toRevision ?? flags.toTime;
  const anyBackupFlag = anyRestorePointFlag ?? flags.clusterOf ?? flags.history ?? flags.encryptionKeyFile;
  if (isSnapshotFile(from)) {
    if ((rev ?? anyBackupFlag) !== undefined)
      throw usageError(`${from} is a snapshot, so leave out --rev and the flags that choose a backup.`);
  } else if (asOf !== undefined) {
    if ((rev ?? anyRestorePointFlag) !== undefined)
      throw usageError(
        "--as-of chooses the state, so leave out --rev, --backup, --to-revision and --to-time.",
      );
  } else if ((flags.kubernetesNamespace ?? flags.plan ?? flags.replace) !== undefined) {
    const messageStart = flags.replace ? "--replace needs" : "--kubernetes-namespace and --plan need";
    const snapshotHint =
      from === undefined
        ? "Or give --from a snapshot."
        : `${from} is no snapshot file that this user can see.`;
    throw usageError(`${messageStart} --as-of, the time or revision to go back to. ${snapshotHint}`);
  } else if (from !== undefined && rev !== undefined)
    throw usageError("--rev is for the history. With --from, give --to-revision.");
  else if (from === undefined && anyBackupFlag !== undefined)
    throw usageError("The flags that choose a backup need --from, the store of the backups.");
  if (flags.replace?.includes("") || flags.rerun?.includes(""))
    throw usageError("--replace and --rerun need a prefix of keys, such as /registry/jobs/shop/.");
  const unknownConfirmation = flags.confirm?.find(
    (value) => !CONFIRMATIONS.some((confirmation) => confirmation === value),
  );
  if (unknownConfirmation !== undefined)
    throw usageError(`--confirm "${unknownConfirmation}" is not one of ${CONFIRMATIONS.join(", ")}.`);
}
