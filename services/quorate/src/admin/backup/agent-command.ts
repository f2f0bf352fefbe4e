import { parseAgentOptions, startAgent } from "@quorate/backup-agent";
import { runStateless, type Environment } from "@quorate/service";
import { Command } from "commander";
import { clusterAddressOf } from "../../connection/cluster-resolver";

const OF_MEMBER = "QUORATE_LISTEN_METRICS_URLS";

/** `quorate backup agent`: runs a backup agent in this process, which parses its own options. */
export function agentCommand(): Command {
  return new Command("agent")
    .description("back up the cluster on a schedule, until Ctrl-C (quorate backup agent --help)")
    .helpOption(false)
    .allowUnknownOption()
    .allowExcessArguments()
    .option("--data-dir <dir>", "data directory of the member whose cluster is backed up")
    .argument("[flags...]")
    .action(async (argv: readonly string[], { dataDir }: { readonly dataDir?: string }) => {
      const isAlone = argv.some((word) => /^--(?:nats-url|cluster|help|version)(?:=|$)/.test(word));
      const { QUORATE_NATS_URL, QUORATE_CLUSTER } = process.env;
      const isNamed = dataDir === undefined && (isAlone || QUORATE_NATS_URL || QUORATE_CLUSTER);
      const found = isNamed ? {} : await clusterHere(dataDir);
      // This command often runs in a member's environment, and must not take the member's metrics port.
      const parse = (_argv: unknown, env: Environment): ReturnType<typeof parseAgentOptions> =>
        parseAgentOptions(argv, { ...found, ...env, [OF_MEMBER]: undefined });
      parse.variables = parseAgentOptions.variables.filter((name) => name !== OF_MEMBER);
      runStateless("quorate-backup-agent", parse, startAgent);
    });
}

/** Returns the variables by which the agent reaches the cluster on this machine, with the secret that its member has for agents. */
async function clusterHere(dataDir: string | undefined): Promise<Record<string, string>> {
  const { servers, cluster, flags } = await clusterAddressOf(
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
