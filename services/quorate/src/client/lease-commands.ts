import { pause } from "@quorate/base";
import type { ResponseHeader } from "@quorate/client";
import { Command } from "commander";
import { CommandError } from "../terminal/command-error";
import { clusterCommand, leaseIdOf, ttlSecondsOf, type OutputFlags } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import {
  leaseText,
  renderGrant,
  renderLeases,
  renderRenewal,
  renderTimeToLive,
} from "../output/lease-output";
import { parseOutputFormat } from "../output/output-format";

/** `quorate lease …`, with the commands of `etcdctl lease`. */
export function leaseCommand(): Command {
  return new Command("lease")
    .description("grant, renew, show and revoke leases")
    .addCommand(grantCommand())
    .addCommand(revokeCommand())
    .addCommand(keepAliveCommand())
    .addCommand(timeToLiveCommand())
    .addCommand(listCommand());
}

function grantCommand(): Command {
  return clusterCommand("grant")
    .description("grant a lease; it expires unless it is renewed")
    .argument("<ttl>", "seconds")
    .action(async (ttl: string, flags: OutputFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      let header: ResponseHeader | undefined;
      const onHeader = (received: ResponseHeader): void => void (header = received);
      const seconds = ttlSecondsOf("TTL", ttl);
      const granted = await withClient(flags, (client) => client.grantLease(seconds, { onHeader }));
      process.stdout.write(renderGrant(granted, format, header));
    });
}

function revokeCommand(): Command {
  return clusterCommand("revoke")
    .description("revoke a lease, and delete the keys attached to it")
    .argument("<lease>", "its id in hexadecimal")
    .action(async (lease: string, flags: OutputFlags) => {
      const id = leaseIdOf("lease", lease);
      await withClient(flags, (client) => client.revokeLease(id));
      process.stdout.write(`lease ${leaseText(id)} revoked\n`);
    });
}

function keepAliveCommand(): Command {
  interface Flags extends OutputFlags {
    readonly once?: boolean;
  }
  return clusterCommand("keep-alive")
    .description("renew a lease until it expires or until Ctrl-C")
    .argument("<lease>", "its id in hexadecimal")
    .option("--once", "renew the lease only once")
    .action(async (lease: string, flags: Flags) => {
      const format = parseOutputFormat(flags.writeOut);
      let header: ResponseHeader | undefined;
      const onHeader = (received: ResponseHeader): void => void (header = received);
      const id = leaseIdOf("lease", lease);
      await withClient(flags, async (client) => {
        for (;;) {
          const renewed = await client.keepAliveOnce(id, { onHeader });
          if (renewed.ttlSeconds <= 0) break;
          process.stdout.write(renderRenewal(renewed, format, header));
          if (flags.once === true) return;
          await pause((renewed.ttlSeconds * 1000) / 3);
        }
        if (flags.once === true) throw new CommandError("etcdserver: requested lease not found");
        process.stdout.write(`lease ${leaseText(id)} expired or revoked.\n`);
      });
    });
}

function timeToLiveCommand(): Command {
  interface Flags extends OutputFlags {
    readonly keys?: boolean;
  }
  return clusterCommand("timetolive")
    .description("show the remaining time of a lease")
    .argument("<lease>", "its id in hexadecimal")
    .option("--keys", "also show the keys attached to the lease")
    .action(async (lease: string, flags: Flags) => {
      const format = parseOutputFormat(flags.writeOut);
      let header: ResponseHeader | undefined;
      const onHeader = (received: ResponseHeader): void => void (header = received);
      const id = leaseIdOf("lease", lease);
      const keys = flags.keys ?? false;
      const left = await withClient(flags, (client) => client.timeToLive(id, { keys, onHeader }));
      process.stdout.write(renderTimeToLive(id, left, keys, format, header));
    });
}

function listCommand(): Command {
  return clusterCommand("list")
    .description("list the ids of all leases")
    .action(async (flags: OutputFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      let header: ResponseHeader | undefined;
      const onHeader = (received: ResponseHeader): void => void (header = received);
      const ids = await withClient(flags, (client) => client.leases({ onHeader }));
      process.stdout.write(renderLeases(ids, format, header));
    });
}
