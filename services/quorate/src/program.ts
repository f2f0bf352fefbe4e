import complete from "@bomb.sh/tab/commander";
import type { Command } from "commander";
import { auditCommand } from "./admin/audit/audit-command";
import { backupCommand } from "./admin/backup/backup-command";
import { brokerConfigCommand } from "./admin/broker/broker-config-command";
import { certsCommand } from "./admin/certs/certs-command";
import { changesCommand } from "./admin/changes/changes-command";
import { checkProgram } from "./admin/check/check-command";
import { doctorCommand } from "./admin/doctor/doctor-command";
import { exportCommand } from "./admin/export/export-command";
import { importCommand } from "./admin/import/import-command";
import { initCommand } from "./admin/init/init-command";
import { eventsCommand } from "./admin/inspect/events-command";
import { topCommand } from "./admin/inspect/top-command";
import { usageCommand } from "./admin/inspect/usage-command";
import { queueCommand } from "./admin/queues/queue-command";
import { quotaCommand } from "./admin/quotas/quota-command";
import { recoverCommand } from "./admin/recover/recover-command";
import { restoreCommand } from "./admin/restore/restore-command";
import { undeleteCommand } from "./admin/undelete/undelete-command";
import { siteCommand } from "./admin/sites/site-command";
import { takeoverProgram } from "./admin/takeover/takeover-command";
import { witnessCommand } from "./admin/witness/witness-command";
import { historyCommand } from "./client/history-command";
import { devProgram } from "./dev/dev-program";
import { kvCommands } from "./etcdctl-commands";
import { buildProgram } from "./build-program";
import { serviceCommands } from "./service-commands";
import { explainUsageErrors } from "./usage-errors";

/** Returns the program `quorate` with all its commands. */
export function quorateProgram({
  listsServiceFlags = false,
}: { readonly listsServiceFlags?: boolean } = {}): Command {
  const program = buildProgram([
    devProgram(),
    ...serviceCommands(listsServiceFlags),
    initCommand(),
    brokerConfigCommand(),
    certsCommand(),
    checkProgram(),
    takeoverProgram(),
    exportCommand(),
    importCommand(),
    restoreCommand(),
    recoverCommand(),
    siteCommand(),
    witnessCommand(),
    changesCommand(),
    historyCommand(),
    undeleteCommand(),
    doctorCommand(),
    topCommand(),
    eventsCommand(),
    usageCommand(),
    quotaCommand(),
    queueCommand(),
    auditCommand(),
    backupCommand(),
    ...kvCommands(),
  ]);
  addCompletion(program);
  explainUsageErrors(program);
  return program;
}

/**
 * Adds shell completion. The `completion` command prints a shell script, and that script runs the `complete`
 * command each time the user presses Tab.
 */
export function addCompletion(program: Command): void {
  complete(program, { completionCommandName: "completion" });
  program.commands
    .find((command) => command.name() === "completion")
    ?.description(
      `print a script that completes commands and flags: source <(${program.name()} completion bash)`,
    );
}
