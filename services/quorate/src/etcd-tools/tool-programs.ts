import { Command } from "commander";
import { alarmCommand } from "../admin/members/alarm-command";
import { memberChangeCommands, memberListCommand } from "../admin/members/member-commands";
import type { EtcdTool } from "../called-name";
import { toolVersionText } from "../etcd-version";
import { kvCommands } from "../etcdctl-commands";
import { checkTextArguments } from "../terminal/word-bytes";
import { explainUsageErrors } from "../usage-errors";
import { defragCommand, endpointCommand } from "./endpoint-commands";
import { addEtcdctlFlags, leavesOf } from "./etcdctl-flags";
import { renderEtcdctlAlarms, renderEtcdctlMembers } from "./etcdctl-output";
import { snapshotRestoreCommand, snapshotStatusCommand } from "./snapshot-file-commands";
import { snapshotSaveCommand } from "./snapshot-save-command";

/** The exit code of etcd's tools for an invalid argument. An unknown command or flag ends with 1. */
export const BAD_ARGUMENTS = 128;
const ABOUT_ARGUMENTS = ["commander.missingArgument", "commander.excessArguments"];

/** The commands of `quorate` that etcdctl has in the same form. */
const SHARED = [
  ...["put", "get", "del", "txn", "watch", "lease", "lock", "elect", "compact"],
  ...["move-leader", "user", "role", "auth"],
];

/** Returns the program `etcdctl` or `etcdutl`. */
export function toolProgram(name: EtcdTool): Command {
  const program = new Command(name)
    .description(`Quorate's stand-in for ${name}.`)
    .version(toolVersionText(name), "--version")
    .enablePositionalOptions()
    .hook("preAction", (_program, command) => checkTextArguments(command));
  const snapshot = new Command("snapshot")
    .description("work with snapshot files")
    .addCommand(snapshotStatusCommand())
    .addCommand(snapshotRestoreCommand());
  program.addCommand(snapshot);
  if (name === "etcdctl") {
    snapshot.addCommand(snapshotSaveCommand());
    for (const command of clusterCommands()) program.addCommand(command);
    leavesOf(program).forEach(addEtcdctlFlags);
  } else
    for (const command of snapshot.commands)
      command.option("-w, --write-out <format>", "simple, json, fields or table (simple)");
  explainUsageErrors(program, name, (code) => (ABOUT_ARGUMENTS.includes(code) ? BAD_ARGUMENTS : 1));
  return program;
}

function clusterCommands(): Command[] {
  // Not that of `quorate`, which starts a member by default.
  const member = new Command("member").description("list, add, remove, promote and update members");
  for (const command of [memberListCommand("list", renderEtcdctlMembers), ...memberChangeCommands()])
    member.addCommand(command);
  return [
    ...[endpointCommand(), defragCommand(), member, alarmCommand(renderEtcdctlAlarms)],
    ...kvCommands().filter((command) => SHARED.includes(command.name())),
  ];
}
