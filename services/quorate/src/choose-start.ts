import { toQuorateArgs, type InvokedName, type EtcdTool } from "./invoked-name";
import { normalizeEtcdctlArgs } from "./endpoints/etcdctl-args";
import { SERVICES, type Service } from "./run-service";

/**
 * The subcommands that Quorate shares with etcdctl, in the order of the help text. They act on a running
 * cluster.
 */
export const ETCDCTL_COMMANDS = [
  ...["put", "get", "del", "txn", "watch", "lease", "lock", "elect", "compact"],
  ...["status", "members", "member", "move-leader", "alarm", "user", "role", "auth"],
] as const;

export type EtcdctlCommand = (typeof ETCDCTL_COMMANDS)[number];

/**
 * Which part of the program must be loaded to run a command line. The program is split into parts so that a
 * command loads only the code that it needs. The kind `any` can run every command, but loads the most code.
 */
export type StartMode =
  | { readonly kind: "member"; readonly flags: readonly string[] }
  | { readonly kind: "service"; readonly service: Service; readonly flags: readonly string[] }
  | { readonly kind: "etcd-tool"; readonly name: EtcdTool }
  | { readonly kind: "etcdctl" | "any" | "etcd-version" };

/**
 * The commands that the program part `etcdctl-commands.part.ts` handles. The last four commands exist only in
 * etcdctl. If the user gives one of them, Quorate prints the name of its own equivalent.
 */
const ETCDCTL_PART_COMMANDS = [
  ...[...ETCDCTL_COMMANDS, "version", "--version", "-V"],
  ...["endpoint", "snapshot", "defrag", "make-mirror"],
];

/**
 * Matches an argument that rules out the shortcut of starting a member directly, because the full
 * command-line parser must handle or reject it. The character U+FFFD appears in an argument whose bytes
 * aren't valid UTF-8.
 */
const ARG_NEEDING_FULL_PARSER = /^(?:-h|--help|--version|--)$|\ufffd/;

/** Decides from the command line which part of the program to load. */
export function chooseStart(argv: readonly string[], invokedAs: InvokedName = "quorate"): StartMode {
  if (invokedAs === "etcdctl" || invokedAs === "etcdutl") return { kind: "etcd-tool", name: invokedAs };
  if (invokedAs === "etcd" && argv.some((arg) => /^--?version(?:=true)?$/.test(arg)))
    return { kind: "etcd-version" };
  const args = toQuorateArgs(argv, invokedAs);
  const [firstArg, ...flags] = args[0] === "help" ? [...args.slice(1), "--help"] : args;
  const service = SERVICES.find((candidate) => candidate === firstArg);
  if (service !== undefined) return { kind: "service", service, flags };
  const [commandName, ...commandArgs] = normalizeEtcdctlArgs(args);
  const [subcommandOrFlag = "run"] = commandArgs;
  if (
    commandName === "member" &&
    (subcommandOrFlag === "run" || subcommandOrFlag.startsWith("-")) &&
    !commandArgs.some((arg) => ARG_NEEDING_FULL_PARSER.test(arg))
  )
    return { kind: "member", flags: subcommandOrFlag === "run" ? commandArgs.slice(1) : commandArgs };
  return { kind: ETCDCTL_PART_COMMANDS.some((command) => command === commandName) ? "etcdctl" : "any" };
}
