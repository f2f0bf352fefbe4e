import { Option, type Command } from "commander";
import { clusterCommand, type OutputFlags } from "../connection/cluster-command";

export interface EtcdctlFlags extends OutputFlags {
  readonly endpoints: string;
}

const DEFAULT_ENDPOINT = "127.0.0.1:2379";
const FOR_A_BROKER = /^--(?:nats-url|cluster|data-dir|broker-.*|timeout)$/;
/** etcdctl's flags for all commands that have no effect on most. */
const TOLERATED = ["--debug", "--hex", "--keepalive-time <time>", "--keepalive-timeout <time>"];

/** Returns the commands below `command` that have none below them. */
export function leavesOf(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf);
}

/** Gives a command the flags that all commands of etcdctl have. */
export function addEtcdctlFlags(command: Command): void {
  const shared = clusterCommand("").options.filter(({ long = "" }) => !FOR_A_BROKER.test(long));
  for (const option of [...shared, ...TOLERATED.map((flags) => new Option(flags).hideHelp())])
    if (!command.options.some(({ long }) => long === option.long)) command.addOption(option);
  // The flag may be repeated.
  command.options
    .find(({ long }) => long === "--endpoints")!
    .argParser((more: string, before: string | undefined) =>
      before === undefined ? more : `${before},${more}`,
    );
  // Without an address, the commands of `quorate` would look for a broker.
  command.hook("preAction", () => {
    const { endpoints, natsUrl } = command.opts<OutputFlags>();
    if (endpoints === undefined && natsUrl === undefined)
      command.setOptionValue("endpoints", process.env.ETCDCTL_ENDPOINTS || DEFAULT_ENDPOINT);
  });
}
