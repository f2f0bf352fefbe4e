import { Option, type Command } from "commander";
import { clusterCommand, type OutputFlags } from "../connection/cluster-command";
import { discoveredEndpoints, refuseSecureDiscovery, type DiscoveryFlags } from "./discovered-endpoints";

export interface EtcdctlFlags extends OutputFlags {
  readonly endpoints: string;
}

const DEFAULT_ENDPOINT = "127.0.0.1:2379";
const FOR_A_BROKER = /^--(?:nats-url|cluster|data-dir|broker-.*|timeout)$/;
/** etcdctl's flags for all commands that have no effect on most. */
const TOLERATED = ["--debug", "--hex", "--keepalive-time <time>", "--keepalive-timeout <time>"];
/** etcdctl's flags for all commands that `quorate` doesn't have. */
const FURTHER = {
  "--max-request-bytes <bytes>": "largest request that is sent (0: the server decides)",
  "--max-recv-bytes <bytes>": "largest answer that is taken (0: no limit)",
  "-d, --discovery-srv <domain>": "find the client addresses in the SRV records of this domain",
  "--discovery-srv-name <name>": "suffix of the services in these records",
  "--insecure-discovery [boolean]": "trust these records; only true is supported",
};

/** Returns the commands below `command` that have none below them. */
export function leavesOf(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf);
}

/** Gives a command the flags that all commands of etcdctl have. */
export function addEtcdctlFlags(command: Command): void {
  const shared = clusterCommand("").options.filter(({ long = "" }) => !FOR_A_BROKER.test(long));
  const further = Object.entries(FURTHER).map(([flags, description]) => {
    const option = new Option(flags, description);
    return option.env(`ETCDCTL_${option.name().toUpperCase().replaceAll("-", "_")}`);
  });
  for (const option of [...shared, ...further, ...TOLERATED.map((flags) => new Option(flags).hideHelp())])
    if (!command.options.some(({ long }) => long === option.long)) command.addOption(option);
  // The flag may be repeated.
  command.options
    .find(({ long }) => long === "--endpoints")!
    .argParser((more: string, before: string | undefined) =>
      before === undefined ? more : `${before},${more}`,
    );
}

/** Gives `--endpoints` its default. Without an address, the commands of `quorate` would look for a broker. */
export async function findEndpoints(command: Command): Promise<void> {
  const flags = command.opts<OutputFlags & DiscoveryFlags>();
  if (flags.natsUrl !== undefined) return;
  refuseSecureDiscovery(flags);
  const named = flags.endpoints ?? (process.env.ETCDCTL_ENDPOINTS || undefined);
  // A domain in a variable doesn't lead a command away from the addresses that it was given.
  const asksDns =
    flags.discoverySrv && (named === undefined || command.getOptionValueSource("discoverySrv") === "cli");
  command.setOptionValue(
    "endpoints",
    asksDns ? await discoveredEndpoints(flags) : (named ?? DEFAULT_ENDPOINT),
  );
}
