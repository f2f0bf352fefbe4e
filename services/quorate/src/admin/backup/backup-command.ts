import { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import { wantsJson, textLine } from "../../output/output-format";
import { jumpNotes } from "../restore/point-notes";
import { restoreCommand } from "../restore/restore-command";
import { agentCommand } from "./agent-command";
import { renderBackups } from "./backup-output";
import { nowCommand } from "./now-command";
import { statusCommand } from "./status-command";
import { historyTable } from "../restore/history-table";
import { pruneCommand } from "./prune-command";
import { explained, storeCommand, withRepository, type StoreFlags } from "./target-access";
import { verify } from "./verify-backups";

/** `quorate backup …`. */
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
      explained(async () => {
        const isJson = wantsJson(flags);
        const contents = await withRepository(flags, (repository) => repository.list());
        const { histories, problems } = contents;
        for (const { error } of problems) process.stderr.write(textLine(error.message));
        for (const note of histories.flatMap(({ made }) => jumpNotes(made)))
          process.stderr.write(textLine(note));
        process.stdout.write(renderBackups(contents, Date.now(), isJson));
        if (histories.length > 1 && !isJson) process.stderr.write(`${historyTable(histories)}\n`);
        // A backup whose data are only closed to this user, or archived, may well be whole.
        const isListed = (id: string): boolean => contents.manifests.some((manifest) => manifest.id === id);
        if (problems.some(({ id, error }) => error.code !== "backup-unreadable" || !isListed(id)))
          process.exitCode = 1;
      }),
    );
}

function verifyCommand(): Command {
  return storeCommand("verify")
    .description("read a backup and those that it depends on, and check them for corruption")
    .argument("[id]", "default: the newest backup of each cluster of that name")
    .option("--all", "check all backups")
    .action((id: string | undefined, flags: StoreFlags & { readonly all?: boolean }) =>
      explained(async () => {
        if (id !== undefined && flags.all === true) throw usageError("Give either an id or --all.");
        await withRepository(flags, (repository) => verify(repository, id, flags.all ?? false));
      }),
    );
}
