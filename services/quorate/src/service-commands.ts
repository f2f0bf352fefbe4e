import { parseAgentOptions } from "@quorate/backup-agent";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { InformationRequest, type Environment } from "@quorate/options";
import { parseNodeOptions } from "@quorate/raft-node";
import { parseFanoutOptions } from "@quorate/watch-fanout";
import { Command } from "commander";
import { runService, SERVICES, type Service } from "./run-service";

interface ServiceHelp {
  readonly description: string;
  /** The service's option parser. Called with `--help`, it throws an error that lists the options. */
  readonly parse: (argv: readonly string[], env: Environment) => unknown;
}

const SERVICE_HELP: Readonly<Record<Service, ServiceHelp>> = {
  "raft-node": { description: "run one replica of a cluster of separate services", parse: parseNodeOptions },
  "kv-gateway": {
    description: "run a gateway, which serves clients over gRPC, HTTP and NATS",
    parse: parseGatewayOptions,
  },
  "watch-fanout": {
    description: "run a fan-out, which delivers changes to watchers",
    parse: parseFanoutOptions,
  },
  "backup-agent": { description: "run an agent that makes scheduled backups", parse: parseAgentOptions },
};

/**
 * Returns a subcommand for each service. The services parse their flags themselves, and `chooseStart` usually
 * starts a service without using these subcommands.
 *
 * @param listsFlags Whether to register each service's flags, for completion and manual pages. Registering
 *   them would slow the start of every other command.
 */
export function serviceCommands(listsFlags: boolean): Command[] {
  return SERVICES.map((service) => {
    const command = new Command(service)
      .description(SERVICE_HELP[service].description)
      .helpOption(false)
      .allowUnknownOption()
      .argument("[flags...]")
      .action((flags: readonly string[]) => runService(service, flags));
    for (const { flag, env, isSwitch, unit, description } of listsFlags ? listServiceOptions(service) : [])
      command.option(
        isSwitch ? `--${flag}` : `--${flag} <${unit ?? "value"}>`,
        `${description} (env ${env})`,
      );
    return command;
  });
}

function listServiceOptions(service: Service): InformationRequest["options"] {
  try {
    SERVICE_HELP[service].parse(["--help"], {});
  } catch (error) {
    if (error instanceof InformationRequest) return error.options;
    throw error;
  }
  throw new TypeError(`${service} does not answer --help`);
}
