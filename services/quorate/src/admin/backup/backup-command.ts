import { findMissingBackup } from "@quorate/backup";
import { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import { wantsJson, textLine } from "../../output/output-format";
import { clockJumpWarnings } from "../restore/point-warnings";
import { HISTORY_HELP } from "../restore/restore-flags";
import { restoreCommand } from "../restore/restore-command";
import { agentCommand } from "./agent-command";
import { renderBackups } from "./backup-output";
import { nowCommand } from "./now-command";
import { reportVerification } from "./recorded-verification";
import { statusCommand } from "./status-command";
import { historyTable } from "../restore/history-table";
import { pruneCommand } from "./prune-command";
import { withBackupErrors, storeCommand, withRepository, type StoreFlags } from "./target-access";
import { verify, type VerifyFlags } from "./verify-backups";

/** Builds `quorate backup` with its subcommands. */
export function backupCommand(): Command {
  return new Command("backup")
    .description("make, list, verify, prune and restore backups of a cluster")
    .addCommand(nowCommand())
    .addCommand(listCommand())
    .addCommand(verifyCommand())
    .addCommand(pruneCommand())
    .addCommand(statusCommand())
    .addCommand(agentCommand())
    .addCommand(restoreCommand());
}

function listCommand(): Command {
  return storeCommand("list")
    .description("list the backups of a cluster")
    .action((flags: StoreFlags) =>
      withBackupErrors(async () => {
        const isJson = wantsJson(flags);
        const { contents: targetContents, remembered: rememberedBackups } = await withRepository(
          flags,
          async (repository, clusterBackupInfo) => ({
            ...clusterBackupInfo,
            contents: await repository.list(() => false),
          }),
        );
        const missingBackupProblem = findMissingBackup(targetContents, rememberedBackups);
        if (missingBackupProblem !== undefined)
          process.stderr.write(textLine(`${missingBackupProblem.why}.`));
        const { histories, problems } = targetContents;
        for (const { error } of problems) process.stderr.write(textLine(error.message));
        for (const warning of histories.flatMap(({ ownBackups }) => clockJumpWarnings(ownBackups)))
          process.stderr.write(textLine(warning));
        process.stdout.write(renderBackups(targetContents, Date.now(), isJson));
        if (histories.length > 1 && !isJson) process.stderr.write(`${historyTable(histories)}\n`);
        // The error "backup-unreadable" alone doesn't make the command fail, if the backup is listed. Such a
        // backup may still be intact: this user may just lack permission to read its data, or the data may be
        // archived.
        const isListed = (id: string): boolean =>
          targetContents.manifests.some((manifest) => manifest.id === id);
        if (
          missingBackupProblem !== undefined ||
          problems.some(({ id, error }) => error.code !== "backup-unreadable" || !isListed(id))
        )
          process.exitCode = 1;
      }),
    );
}

function verifyCommand(): Command {
  return storeCommand("verify")
    .description("rehearse a restore: restore the newest state into a temporary directory, and check it")
    .argument("[id]", "restore the state of this backup instead")
    .option("--all", "also check all other backups for corruption")
    .option("--history <id>", `${HISTORY_HELP} (the running cluster's)`)
    .option(
      "--scratch-directory <dir>",
      "directory with room for all data (the system's temporary directory)",
    )
    .action((id: string | undefined, flags: StoreFlags & VerifyFlags) =>
      withBackupErrors(async () => {
        if (id !== undefined && flags.all === true) throw usageError("Give either an id or --all.");
        await withRepository(flags, (repository, clusterBackupInfo) =>
          reportVerification(flags, repository, verify(repository, clusterBackupInfo, id, flags)),
        );
      }),
    );
}
