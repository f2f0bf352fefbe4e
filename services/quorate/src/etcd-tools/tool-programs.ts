import { Command } from "commander";
import { alarmCommand } from "../admin/members/alarm-command";
import { memberChangeCommands, memberListCommand } from "../admin/members/member-commands";
import type { EtcdTool } from "../invoked-name";
import { txnCommand } from "../client/key-commands";
import { toolVersionText } from "../etcd-version";
import { kvCommands } from "../etcdctl-commands";
import { addCompletion } from "../program";
import { checkTextArguments } from "../terminal/arg-bytes";
import { explainUsageErrors } from "../usage-errors";
import { checkPerfCommand } from "./check-perf-command";
import { defragCommand, endpointCommand } from "./endpoint-commands";
import { addEtcdctlFlags, resolveEndpointsFlag, leafCommands } from "./etcdctl-flags";
import {
  etcdctlMemberRenderer,
  renderEtcdctlAddition,
  renderEtcdctlAlarms,
  renderEtcdctlTransaction,
} from "./etcdctl-output";
import { etcdctlWatchCommand } from "./etcdctl-watch-command";
import { makeMirrorCommand } from "./make-mirror-command";
import { unsupportedCommand } from "./unsupported-commands";
import { hashKvCommand, snapshotRestoreCommand, snapshotStatusCommand } from "./snapshot-file-commands";
import { snapshotSaveCommand } from "./snapshot-save-command";
import { parserExitCode } from "./tool-failures";

/** The commands of `quorate` that etcdctl has in the same form. */
const SHARED_COMMANDS = [
  "put",
  "get",
  "del",
  "lease",
  "lock",
  "elect",
  "compact",
  "move-leader",
  "user",
  "role",
  "auth",
];

/**
 * Builds the command-line program that stands in for `etcdctl` or `etcdutl`.
 *
 * @param argv The arguments that the program was started with.
 */
export function toolProgram(name: EtcdTool, argv: readonly string[]): Command {
  const program = new Command(name)
    .description(`Quorate's stand-in for ${name}.`)
    .version(toolVersionText(name), "--version")
    .enablePositionalOptions()
    .hook("preAction", (_program, command) => checkTextArguments(command));
  const snapshotGroup = new Command("snapshot")
    .description("work with snapshot files")
    .addCommand(snapshotStatusCommand())
    .addCommand(snapshotRestoreCommand());
  // `runProgram` handles `version` itself. The command is registered here only so that it appears in the help
  // text and can be abbreviated.
  program.addCommand(snapshotGroup).addCommand(new Command("version").description("print the version"));
  if (name === "etcdctl") {
    const withEndpointLookup = (command: Command): Command =>
      command.hook("preAction", (_group, leaf) => resolveEndpointsFlag(leaf));
    snapshotGroup.addCommand(withEndpointLookup(snapshotSaveCommand()));
    for (const command of clusterCommands(argv)) program.addCommand(withEndpointLookup(command));
    leafCommands(program).forEach(addEtcdctlFlags);
  } else {
    program.addCommand(hashKvCommand());
    for (const unsupportedName of ["defrag", "migrate", "backup", "check"] as const)
      program.addCommand(unsupportedCommand(unsupportedName));
    for (const command of leafCommands(program))
      command.option("-w, --write-out <format>", "simple, json, fields or table (simple)");
  }
  addCompletion(program);
  explainUsageErrors(program, name, parserExitCode);
  return program;
}

function clusterCommands(argv: readonly string[]): Command[] {
  // The `memberGroup` command of `quorate` isn't reused here, because without a subcommand it starts a
  // member.
  const memberGroup = new Command("member").description("list, add, remove, promote and update members");
  for (const command of [
    memberListCommand("list", etcdctlMemberRenderer),
    ...memberChangeCommands(renderEtcdctlAddition),
  ])
    memberGroup.addCommand(command);
  const checkGroup = new Command("check")
    .description("test the performance of the cluster")
    .addCommand(checkPerfCommand())
    .addCommand(unsupportedCommand("datascale"));
  return [
    ...[endpointCommand(), defragCommand(), memberGroup, alarmCommand(renderEtcdctlAlarms)],
    ...kvCommands("etcdctl").filter((command) => SHARED_COMMANDS.includes(command.name())),
    ...[txnCommand("etcdctl", renderEtcdctlTransaction), etcdctlWatchCommand(argv), makeMirrorCommand()],
    ...[checkGroup, unsupportedCommand("downgrade")],
  ];
}
