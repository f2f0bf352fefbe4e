import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { wantsJson } from "../../output/output-format";
import { renderStatus } from "./backup-output";
import { BrokerConnection } from "./broker-connection";
import { explained } from "./target-access";

/** `quorate backup status`. */
export function statusCommand(): Command {
  return clusterCommand("status")
    .description("show the active backup agent, and the last and next backups")
    .action((flags: OutputFlags) =>
      explained(async () => {
        const isJson = wantsJson(flags);
        await using connection = await BrokerConnection.open(flags);
        process.stdout.write(renderStatus(await connection.status(), Date.now(), isJson));
      }),
    );
}
