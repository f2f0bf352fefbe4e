import type { Command } from "commander";
import { programOf } from "./program-of";
import { explainUsageErrors } from "./usage-errors";

/** Large commands. Each is loaded only when it is called, because loading all of them takes longer than reading a key. */
const LAZY_COMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  dev: async () => (await import("./dev/dev-program.js")).devProgram(),
  "broker-config": async () =>
    (await import("./admin/broker/broker-config-command.js")).brokerConfigCommand(),
  certs: async () => (await import("./admin/certs/certs-command.js")).certsCommand(),
  check: async () => (await import("./admin/check/check-command.js")).checkProgram(),
  takeover: async () => (await import("./admin/takeover/takeover-command.js")).takeoverProgram(),
  export: async () => (await import("./admin/export/export-command.js")).exportCommand(),
  import: async () => (await import("./admin/import/import-command.js")).importCommand(),
  restore: async () => (await import("./admin/restore/restore-command.js")).restoreCommand(),
  recover: async () => (await import("./admin/recover/recover-command.js")).recoverCommand(),
  undelete: async () => (await import("./admin/restore/undelete-command.js")).undeleteCommand(),
  doctor: async () => (await import("./admin/doctor/doctor-command.js")).doctorCommand(),
  top: async () => (await import("./admin/inspect/top-command.js")).topCommand(),
  events: async () => (await import("./admin/inspect/events-command.js")).eventsCommand(),
  usage: async () => (await import("./admin/inspect/usage-command.js")).usageCommand(),
  quota: async () => (await import("./admin/quotas/quota-command.js")).quotaCommand(),
  queue: async () => (await import("./admin/queues/queue-command.js")).queueCommand(),
  audit: async () => (await import("./admin/audit/audit-command.js")).auditCommand(),
  backup: async () => (await import("./admin/backup/backup-command.js")).backupCommand(),
};

async function commandsFor(name: string | undefined): Promise<Command[]> {
  const loadCommand = name === undefined ? undefined : LAZY_COMMANDS[name];
  if (loadCommand !== undefined) return [await loadCommand()];
  const others = (await import("./etcdctl-commands.js")).kvCommands();
  if (others.some((command) => command.name() === name)) return others;
  // The help text and the error for an unknown command need all commands.
  return [...(await Promise.all(Object.values(LAZY_COMMANDS).map((load) => load()))), ...others];
}

/**
 * Returns the program `quorate`.
 *
 * @param name The command that is called. The help text, the completion and unknown names need all commands.
 */
export async function quorateProgram(name?: string): Promise<Command> {
  const program = programOf(await commandsFor(name));
  if (name === undefined || /^(?:complet|help|-)/.test(name)) await addCompletion(program);
  explainUsageErrors(program);
  return program;
}

/** `completion` prints a script for the shell, which calls `complete` at each Tab. */
async function addCompletion(program: Command): Promise<void> {
  const { default: complete } = await import("@bomb.sh/tab/commander");
  complete(program, { completionCommandName: "completion" });
  program.commands
    .find((command) => command.name() === "completion")
    ?.description("print a script that completes commands and flags: source <(quorate completion bash)");
}
