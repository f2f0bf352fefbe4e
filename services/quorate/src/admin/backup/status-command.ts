import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { wantsJson } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { renderStatus } from "./backup-output";
import { BrokerConnection } from "./broker-connection";
import { withBackupErrors } from "./target-access";

/** Builds `quorate backup status`. */
export function statusCommand(): Command {
  return clusterCommand("status")
    .description("show the active backup agent, and the last and next backups")
    .action((flags: OutputFlags) =>
      withBackupErrors(async () => {
        const isJson = wantsJson(flags);
        await using connection = await BrokerConnection.open(flags);
        const status = await connection.status();
        process.stdout.write(renderStatus(status, Date.now(), isJson));
        if (status.loss !== undefined) throw new CommandError(`${status.loss}.`);
      }),
    );
}
