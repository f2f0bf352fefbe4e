import { parseAgentOptions, startAgent } from "@quorate/backup-agent";
import type { Environment } from "@quorate/options";
import { runStateless } from "@quorate/service";
import { Command } from "commander";
import { resolveClusterAddress } from "../../connection/cluster-resolver";

const MEMBER_METRICS_VARIABLE = "QUORATE_LISTEN_METRICS_URLS";

/**
 * Builds `quorate backup agent`, which runs a backup agent in this process. The agent parses its options
 * itself.
 */
export function agentCommand(): Command {
  return new Command("agent")
    .description("back up the cluster on a schedule, until Ctrl-C (quorate backup agent --help)")
    .helpOption(false)
    .allowUnknownOption()
    .allowExcessArguments()
    .option("--data-dir <dir>", "data directory of the member whose cluster is backed up")
    .argument("[flags...]")
    .action(async (argv: readonly string[], { dataDir }: { readonly dataDir?: string }) => {
      const hasFlagThatSkipsDiscovery = argv.some((arg) =>
        /^--(?:nats-url|cluster|help|version)(?:=|$)/.test(arg),
      );
      const { QUORATE_NATS_URL, QUORATE_CLUSTER } = process.env;
      const skipsDiscovery =
        dataDir === undefined && (hasFlagThatSkipsDiscovery || QUORATE_NATS_URL || QUORATE_CLUSTER);
      const localClusterEnv = skipsDiscovery ? {} : await localClusterVariables(dataDir);
      // This command often runs in a member's environment, and must not take the member's metrics port.
      const parseOptions = (_argv: unknown, env: Environment): ReturnType<typeof parseAgentOptions> =>
        parseAgentOptions(argv, { ...localClusterEnv, ...env, [MEMBER_METRICS_VARIABLE]: undefined });
      parseOptions.variables = parseAgentOptions.variables.filter((name) => name !== MEMBER_METRICS_VARIABLE);
      runStateless("quorate-backup-agent", parseOptions, startAgent);
    });
}

/**
 * Returns the environment variables that connect the backup agent to the cluster on this machine. They
 * include the broker credentials that the local member keeps for backup agents.
 */
async function localClusterVariables(dataDir: string | undefined): Promise<Record<string, string>> {
  const { servers, cluster, flags } = await resolveClusterAddress(
    dataDir === undefined ? {} : { dataDir },
    "backup",
  );
  const { brokerCredentials } = flags;
  return {
    QUORATE_NATS_URL: servers,
    QUORATE_CLUSTER: cluster,
    ...(brokerCredentials !== undefined && { QUORATE_BROKER_CREDENTIALS: brokerCredentials }),
  };
}
