import { parseAgentOptions } from "@quorate/backup-agent";
import { Command } from "commander";
import { auditCommand } from "./admin/audit/audit-command";
import { backupCommand } from "./admin/backup/backup-command";
import { certsCommand } from "./admin/certs/certs-command";
import { devProgram } from "./dev/dev-program";
import { addExamples, EXAMPLES } from "./examples";
import { doctorCommand } from "./admin/doctor/doctor-command";
import { exportCommand } from "./admin/export/export-command";
import { importCommand } from "./admin/import/import-command";
import { topCommand } from "./admin/inspect/top-command";
import { quotaCommand } from "./admin/quotas/quota-command";
import { queueCommand } from "./admin/queues/queue-command";
import { eventsCommand } from "./admin/inspect/events-command";
import { usageCommand } from "./admin/inspect/usage-command";
import { undeleteCommand } from "./admin/undelete/undelete-command";
import { takeoverProgram } from "./admin/takeover/takeover-command";
import { changesCommand } from "./admin/changes/changes-command";
import { historyCommand } from "./client/history-command";
import { kvCommands } from "./etcdctl-commands";
import { recoverCommand } from "./admin/recover/recover-command";
import { restoreCommand } from "./admin/restore/restore-command";

describe("the examples in the help", () => {
  const program = new Command("quorate");
  const loaded = [
    devProgram(),
    exportCommand(),
    importCommand(),
    restoreCommand(),
    recoverCommand(),
    changesCommand(),
    historyCommand(),
    undeleteCommand(),
    backupCommand(),
    certsCommand(),
    auditCommand(),
    doctorCommand(),
    topCommand(),
    eventsCommand(),
    usageCommand(),
    quotaCommand(),
    queueCommand(),
    takeoverProgram(),
  ];
  for (const command of [...kvCommands(), ...loaded]) program.addCommand(command);
  addExamples(program);

  it("use commands and flags that exist", () => {
    for (const [name, examples] of Object.entries(EXAMPLES))
      for (const example of examples) {
        const words = /quorate (.*)$/.exec(example)![1]!.match(/'[^']*'|\S+/g)!;
        const { command, rest } = commandOf(program, words);
        const own = rest.includes("--") ? rest.slice(0, rest.indexOf("--")) : rest;
        if (name === "backup agent") {
          const needed = ["--cluster", "c", "--nats-url", "nats://localhost"];
          expect(parseAgentOptions([...own, ...needed], {}).target).not.toBe("");
          continue;
        }
        const { operands, unknown } = command.parseOptions(own);
        const needed = command.registeredArguments.filter(({ required }) => required).length;
        expect({ example, unknown, isComplete: operands.length >= needed }).toEqual({
          ...{ example, unknown: [], isComplete: true },
        });
        if (name !== "quorate") expect(example).toContain(`quorate ${name}`);
      }
  });

  it("stand in the help of their commands", () => {
    const put = program.commands.find((command) => command.name() === "put")!;
    let help = "";
    put.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
    expect(help).toContain(`Examples:\n  ${EXAMPLES.put![0]}\n`);
  });
});

function commandOf(program: Command, words: readonly string[]): { command: Command; rest: string[] } {
  const next = program.commands.find((command) => command.name() === words[0]);
  return next === undefined ? { command: program, rest: [...words] } : commandOf(next, words.slice(1));
}
