import { messageOf } from "@quorate/base";
import { type QuorateClient, Election } from "@quorate/client";
import type { Command } from "commander";
import { CommandError, usageError } from "../terminal/command-error";
import { argToBytes } from "../terminal/arg-bytes";
import { clusterCommand, type OutputFlags } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { requireReachable } from "../connection/retries";
import { interruptible } from "../terminal/interruption";
import { parseOutputFormat, type OutputFormat } from "../output/output-format";
import { holdUntilLost, printKeys } from "./lock-command";
import { parseWholeNumber } from "../terminal/whole-number";

interface ElectFlags extends OutputFlags {
  readonly listen?: boolean;
  readonly ttl: string;
}

/** Builds `quorate elect`, which can take part in the same elections as `etcdctl elect`. */
export function electCommand(): Command {
  return clusterCommand("elect")
    .description("campaign until elected and lead until Ctrl-C, or print each leader")
    .argument("<election>", "", argToBytes)
    .argument("[value]", "the value that observers see while this process leads", argToBytes)
    .option("-l, --listen", "only print each leader")
    .option("--ttl <seconds>", "time until another leader is elected if this process crashes", "10")
    .action(async (electionName: Uint8Array, value: Uint8Array | undefined, flags: ElectFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const ttlSeconds = parseWholeNumber("--ttl", flags.ttl, { min: -Infinity });
      if ((value === undefined) !== (flags.listen === true)) {
        throw usageError("elect takes either a value to campaign with, or --listen.");
      }
      process.exitCode = await withClient(
        { ...flags, isOverviewOptional: true, followsQuorum: true },
        (client) =>
          interruptible((signal) =>
            value === undefined
              ? printLeaders(client, electionName, format, signal)
              : campaign(client, client.election(electionName, { ttlSeconds }), value, format, signal),
          ),
      );
    });
}

async function campaign(
  client: QuorateClient,
  election: Election,
  value: Uint8Array,
  format: OutputFormat,
  signal: AbortSignal,
): Promise<number> {
  await using leadership = await election.campaign(value, { signal });
  await holdUntilLost(client, leadership, format, signal);
  if (leadership.lost.aborted) throw new CommandError(messageOf(leadership.lost.reason));
  return 0;
}

async function printLeaders(
  client: QuorateClient,
  electionName: Uint8Array,
  format: OutputFormat,
  signal: AbortSignal,
): Promise<number> {
  await requireReachable(client);
  for await (const leader of client.election(electionName).observe({ signal })) {
    const header = { clusterId: 0n, memberId: 0n, revision: leader.modRevision, term: 0 };
    const leaderAsRangeResult = {
      header,
      revision: leader.modRevision,
      keyValues: [leader],
      count: 0,
      more: false,
    };
    printKeys(leaderAsRangeResult, format);
  }
  return 0;
}
