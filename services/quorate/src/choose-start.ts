import { toQuorateArgs, type InvokedName, type EtcdTool } from "./invoked-name";
import { normalizeEtcdctlArgs } from "./endpoints/etcdctl-args";
import { SERVICES, type Service } from "./run-service";

/** The commands for a running cluster, in the order of the help text. */
export const ETCDCTL_COMMANDS = [
  ...["put", "get", "del", "txn", "watch", "lease", "lock", "elect", "compact"],
  ...["status", "members", "member", "move-leader", "alarm", "user", "role", "auth"],
] as const;

export type EtcdctlCommand = (typeof ETCDCTL_COMMANDS)[number];

/** Which part of the program a command line needs. `any` can run every command, but loads the most code. */
export type StartMode =
  | { readonly kind: "member"; readonly flags: readonly string[] }
  | { readonly kind: "service"; readonly service: Service; readonly flags: readonly string[] }
  | { readonly kind: "etcd-tool"; readonly name: EtcdTool }
  | { readonly kind: "etcdctl" | "any" | "etcd-version" };

/**
 * The commands that `etcdctl-commands.part.ts` handles. The last four exist only in etcdctl: for them,
 * Quorate prints the name of its own command.
 */
const ETCDCTL_PART_COMMANDS = [
  ...[...ETCDCTL_COMMANDS, "version", "--version", "-V"],
  ...["endpoint", "snapshot", "defrag", "make-mirror"],
];

/**
 * Matches arguments that the command-line parser must handle or reject itself. U+FFFD marks an argument with
 * bytes that aren't UTF-8.
 */
const NEEDS_PARSER = /^(?:-h|--help|--version|--)$|\ufffd/;

/** Decides from the command line which part of the program to load. */
export function chooseStart(argv: readonly string[], invokedAs: InvokedName = "quorate"): StartMode {
  if (invokedAs === "etcdctl" || invokedAs === "etcdutl") return { kind: "etcd-tool", name: invokedAs };
  if (invokedAs === "etcd" && argv.some((arg) => /^--?version(?:=true)?$/.test(arg)))
    return { kind: "etcd-version" };
  const args = toQuorateArgs(argv, invokedAs);
  const [first, ...flags] = args[0] === "help" ? [...args.slice(1), "--help"] : args;
  const service = SERVICES.find((candidate) => candidate === first);
  if (service !== undefined) return { kind: "service", service, flags };
  const [name, ...commandArgs] = normalizeEtcdctlArgs(args);
  const [next = "run"] = commandArgs;
  if (
    name === "member" &&
    (next === "run" || next.startsWith("-")) &&
    !commandArgs.some((arg) => NEEDS_PARSER.test(arg))
  )
    return { kind: "member", flags: next === "run" ? commandArgs.slice(1) : commandArgs };
  return { kind: ETCDCTL_PART_COMMANDS.some((command) => command === name) ? "etcdctl" : "any" };
}
