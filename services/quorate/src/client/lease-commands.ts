import { pause } from "@quorate/base";
import { Command } from "commander";
import { clusterCommand, parseLeaseId, type OutputFlags } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import {
  formatLeaseId,
  renderGrant,
  renderLeases,
  renderRenewal,
  renderTimeToLive,
} from "../output/lease-output";
import { renderDone } from "../output/kv-output";
import { parseOutputFormat } from "../output/output-format";
import { printCall, withHeader, withKnownFormat } from "../connection/printed-call";
import { RelayedError } from "../terminal/command-error";
import { parseWholeNumber } from "../terminal/whole-number";
import { retryUntilDeadline } from "../connection/retries";
import type { Dialect } from "./dialect";

/** `quorate lease …`, with the commands of `etcdctl lease`. */
export function leaseCommand(dialect: Dialect): Command {
  return new Command("lease")
    .description("grant, renew, show and revoke leases")
    .addCommand(grantCommand())
    .addCommand(revokeCommand(dialect))
    .addCommand(keepAliveCommand(dialect))
    .addCommand(timeToLiveCommand())
    .addCommand(listCommand());
}

function grantCommand(): Command {
  return clusterCommand("grant")
    .description("grant a lease; it expires unless it is renewed")
    .argument("<ttl>", "seconds")
    .action((ttlText: string, flags: OutputFlags) => {
      const seconds = parseWholeNumber("TTL", ttlText, { min: -Infinity });
      return printCall(flags, (client, options) => client.grantLease(seconds, options), renderGrant);
    });
}

function revokeCommand(dialect: Dialect): Command {
  return clusterCommand("revoke")
    .description("revoke a lease, and delete the keys attached to it")
    .argument("<lease>", "the lease's id in hexadecimal")
    .action(async (leaseIdText: string, flags: OutputFlags) => {
      const id = parseLeaseId("lease", leaseIdText);
      await printCall(
        { ...withKnownFormat(flags), changesSharedLeases: dialect === "etcdctl" },
        (client, options) => client.revokeLease(id, options),
        (_result, format, header) => renderDone(`lease ${formatLeaseId(id)} revoked`, format, header),
      );
    });
}

function keepAliveCommand(dialect: Dialect): Command {
  return clusterCommand("keep-alive")
    .description("renew a lease until it expires or until Ctrl-C")
    .argument("<lease>", "the lease's id in hexadecimal")
    .option("--once", "renew the lease only once")
    .action(async (leaseIdText: string, flags: OutputFlags & { readonly once?: boolean }) => {
      const format = parseOutputFormat(flags.writeOut);
      const id = parseLeaseId("lease", leaseIdText);
      await withClient(
        { ...flags, followsQuorum: true, changesSharedLeases: dialect === "etcdctl" },
        async (client) => {
          // Like etcdctl, keep retrying during an outage for as long as the lease may still be alive.
          let leaseExpiresAt = -Infinity;
          for (;;) {
            const { result: renewal, header } = await retryUntilDeadline(leaseExpiresAt, () =>
              withHeader((options) => client.keepAliveOnce(id, options)),
            );
            if (renewal.ttlSeconds <= 0) break;
            leaseExpiresAt = performance.now() + renewal.ttlSeconds * 1000;
            process.stdout.write(renderRenewal(renewal, format, header));
            if (flags.once === true) return;
            await pause((renewal.ttlSeconds * 1000) / 3);
          }
          if (flags.once === true) throw new RelayedError("etcdserver: requested lease not found");
          const isMachineReadable = format === "json" || format === "fields";
          process[isMachineReadable ? "stderr" : "stdout"].write(
            `lease ${formatLeaseId(id)} expired or revoked.\n`,
          );
        },
      );
    });
}

function timeToLiveCommand(): Command {
  return clusterCommand("timetolive")
    .description("show the remaining time of a lease")
    .argument("<lease>", "the lease's id in hexadecimal")
    .option("--keys", "also show the keys attached to the lease")
    .action(async (leaseIdText: string, flags: OutputFlags & { readonly keys?: boolean }) => {
      const id = parseLeaseId("lease", leaseIdText);
      const includesKeys = flags.keys ?? false;
      await printCall(
        flags,
        (client, options) => client.timeToLive(id, { ...options, keys: includesKeys }),
        (timeToLive, format, header) => renderTimeToLive(id, timeToLive, includesKeys, format, header),
      );
    });
}

function listCommand(): Command {
  return clusterCommand("list")
    .description("list the ids of all leases")
    .action((flags: OutputFlags) =>
      printCall(flags, (client, options) => client.leases(options), renderLeases),
    );
}
