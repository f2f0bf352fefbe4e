import { Option, type Command } from "commander";
import { clusterCommand, type OutputFlags } from "../connection/cluster-command";
import { discoveredEndpoints, refuseSecureDiscovery, type DiscoveryFlags } from "./discovered-endpoints";

export interface EtcdctlFlags extends OutputFlags {
  readonly endpoints: string;
}

const DEFAULT_ENDPOINT = "127.0.0.1:2379";
/** Matches the flags of `quorate` that the `etcdctl` stand-in doesn't inherit. */
const BROKER_ONLY_FLAG = /^--(?:nats-url|cluster|data-dir|broker-.*|timeout)$/;
/** etcdctl's global flags that are accepted, but have no effect on most commands. */
const TOLERATED_FLAGS = ["--debug", "--hex", "--keepalive-time <time>", "--keepalive-timeout <time>"];
/** etcdctl's global flags that `quorate` doesn't have. */
const ETCDCTL_ONLY_FLAGS = {
  "--max-request-bytes <bytes>": "largest request that is sent (0: the server decides)",
  "--max-recv-bytes <bytes>": "largest answer that is taken (0: no limit)",
  "-d, --discovery-srv <domain>": "find the client addresses in the SRV records of this domain",
  "--discovery-srv-name <name>": "suffix of the services in these records",
  "--insecure-discovery [boolean]": "trust these records; only true is supported",
};

/** Returns the leaf commands below `command`: those without subcommands. */
export function leafCommands(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leafCommands);
}

/** Gives a command the flags that all commands of etcdctl have. */
export function addEtcdctlFlags(command: Command): void {
  const sharedOptions = clusterCommand("").options.filter(({ long = "" }) => !BROKER_ONLY_FLAG.test(long));
  const etcdctlOnlyOptions = Object.entries(ETCDCTL_ONLY_FLAGS).map(([flags, description]) => {
    const option = new Option(flags, description);
    return option.env(`ETCDCTL_${option.name().toUpperCase().replaceAll("-", "_")}`);
  });
  for (const option of [
    ...sharedOptions,
    ...etcdctlOnlyOptions,
    ...TOLERATED_FLAGS.map((flags) => new Option(flags).hideHelp()),
  ])
    if (!command.options.some(({ long }) => long === option.long)) command.addOption(option);
  // `--endpoints` may be repeated, and its values are then joined with commas.
  command.options
    .find(({ long }) => long === "--endpoints")!
    .argParser((value: string, earlierValue: string | undefined) =>
      earlierValue === undefined ? value : `${earlierValue},${value}`,
    );
}

/**
 * Sets `--endpoints` from the environment, from DNS discovery, or to etcdctl's default. The `etcdctl`
 * stand-in shares some commands with `quorate`. Without `--endpoints`, those commands would look for a NATS
 * broker.
 */
export async function resolveEndpointsFlag(command: Command): Promise<void> {
  const flags = command.opts<OutputFlags & DiscoveryFlags>();
  if (flags.natsUrl !== undefined) return;
  refuseSecureDiscovery(flags);
  const explicitEndpoints = flags.endpoints ?? (process.env.ETCDCTL_ENDPOINTS || undefined);
  // A discovery domain from an environment variable doesn't override explicit addresses.
  const usesDns =
    flags.discoverySrv &&
    (explicitEndpoints === undefined || command.getOptionValueSource("discoverySrv") === "cli");
  command.setOptionValue(
    "endpoints",
    usesDns ? await discoveredEndpoints(flags) : (explicitEndpoints ?? DEFAULT_ENDPOINT),
  );
}
