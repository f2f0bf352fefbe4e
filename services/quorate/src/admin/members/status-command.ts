import type { Command } from "commander";
import { statusAdvice } from "../../connection/cluster-advice";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { brokersAround } from "../../connection/local-cluster";
import { renderStatus } from "./member-output";
import { parseOutputFormat, textLine } from "../../output/output-format";

export function statusCommand(): Command {
  return clusterCommand("status")
    .description("show the status of the cluster and of the member that answers")
    .action(async (flags: OutputFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const { status, advice } = await withClient(flags, async (client, reached) => {
        const own = await client.status();
        const { servers } = reached;
        return {
          status: servers.length === 0 ? own : { ...own, brokers: await brokersAround(servers) },
          advice: await statusAdvice(client, own, reached),
        };
      });
      process.stdout.write(renderStatus(status, format));
      // Standard error, so that scripts that read the output are not affected.
      for (const { text, remedy } of advice) process.stderr.write(textLine(`warning: ${text}. ${remedy}`));
    });
}
