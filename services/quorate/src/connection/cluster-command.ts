import { parseHexId } from "@quorate/base";
import { Command, Option } from "commander";
import { usageError } from "../terminal/command-error";
import { argToBytes } from "../terminal/arg-bytes";
import { addEndpointOptions } from "../endpoints/endpoint-flags";
import type { ConnectionFlags } from "./cluster-address";

export interface OutputFlags extends ConnectionFlags {
  readonly writeOut?: string;
}

/**
 * Creates a subcommand that connects to a running cluster, and adds the connection and login flags that all
 * such commands have.
 */
export function clusterCommand(name: string): Command {
  return addBrokerOptions(addEndpointOptions(new Command(name)))
    .option(
      "--user <name[:password]>",
      "user of the cluster; the password is asked for if it is missing (env ETCDCTL_USER)",
    )
    .option("--password <password>", "password of that user (env ETCDCTL_PASSWORD)");
}

/** Adds the flags of a command that reaches the cluster through a broker. */
export function addBrokerOptions(command: Command): Command {
  return command
    .option("--nats-url <url>", "addresses of the cluster's brokers, with commas (env QUORATE_NATS_URL)")
    .option("--cluster <name>", "name of the cluster (env QUORATE_CLUSTER)")
    .option(
      "--data-dir <dir>",
      "data directory of a development cluster, instead of --nats-url and --cluster",
    )
    .option(
      "--broker-credentials <file>",
      "file with this user's secret for the broker (env QUORATE_BROKER_CREDENTIALS)",
    )
    .option("--broker-trusted-ca-file <file>", "file with the CA of the brokers' certificates")
    .option("--broker-cert-file <file>", "file with this user's certificate, for brokers that ask for one")
    .option("--broker-key-file <file>", "file with the key of that certificate")
    .option("--timeout <seconds>", "longest wait for an answer (5)")
    .addOption(
      new Option("-w, --write-out <format>", "simple, json, fields or table (simple)").env(
        "ETCDCTL_WRITE_OUT",
      ),
    );
}

export function consistencyOption(): Option {
  return new Option(
    "--consistency <mode>",
    "l: linearizable; s: serializable, faster and possibly stale",
  ).default("l");
}

export function exactOption(): Option {
  return new Option("--exact", "only this key, although it ends in /, * or >");
}

/** Adds the flags that select a range of keys. */
export function addKeyRangeOptions(command: Command): Command {
  return addPrefixAndFromKeyFlags(command).option(
    "--range-end <key>",
    "up to, but without, this key",
    argToBytes,
  );
}

/** Adds the arguments `<key>` and `[range-end]`, and the flags that can replace the range end. */
export function addRangeArguments(command: Command, addRangeFlags = addPrefixAndFromKeyFlags): Command {
  return addRangeFlags(command.argument("<key>", "", argToBytes).argument("[range-end]", "", argToBytes));
}

function addPrefixAndFromKeyFlags(command: Command): Command {
  return command
    .option("--prefix", "all keys that begin with <key>")
    .option("--from-key", "<key> and all keys after it");
}

/**
 * Parses a lease id.
 *
 * @param label The name of the argument, for the error message.
 * @throws {CommandError} The text isn't a hexadecimal number.
 */
export function parseLeaseId(label: string, text: string): bigint {
  try {
    return BigInt.asIntN(64, parseHexId(text));
  } catch {
    throw usageError(`${label} "${text}" is not a lease id in hexadecimal.`);
  }
}
