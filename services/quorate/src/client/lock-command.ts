import { once } from "node:events";
import { messageOf } from "@quorate/base";
import { exactly, type HeldLock, type QuorateClient, type RangeResult } from "@quorate/client";
import type { Command } from "commander";
import { CommandError, usageError } from "../terminal/command-error";
import { argToBytes } from "../terminal/arg-bytes";
import { clusterCommand, type OutputFlags } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import type { Dialect } from "./dialect";
import { runCommandUnderLock } from "./run-command";
import { interruptible } from "../terminal/interruption";
import { renderRange } from "../output/kv-output";
import { parseOutputFormat, type OutputFormat } from "../output/output-format";
import { resultEscaper } from "../output/simple-text";
import { parseWholeNumber } from "../terminal/whole-number";

interface LockFlags extends OutputFlags {
  readonly ttl: string;
}

/**
 * Builds `quorate lock`, which uses the same lock keys as `etcdctl lock`, so that the two commands exclude
 * each other.
 */
export function lockCommand(dialect: Dialect): Command {
  return clusterCommand("lock")
    .description("wait for a lock, then run a command, or hold the lock until Ctrl-C")
    .argument("<name>", "", argToBytes)
    .argument("[command...]", "command after --, whose exit code is returned")
    .option("--ttl <seconds>", "time until the lock is released if this process crashes", "10")
    .action(async (lockName: Uint8Array, command: readonly string[], flags: LockFlags) => {
      if (dialect === "quorate" && lockName.length === 0) throw usageError("The name of the lock is empty.");
      if (dialect === "quorate" && command.length === 0 && process.argv.at(-1) === "--")
        throw usageError("The command after -- is missing. To hold the lock until Ctrl-C, leave -- out.");
      const format = parseOutputFormat(flags.writeOut);
      const ttlSeconds = parseWholeNumber("--ttl", flags.ttl, { min: -Infinity });
      process.exitCode = await withClient({ ...flags, followsQuorum: true }, (client) =>
        interruptible(async (signal) => {
          await using lock = await client.mutex(lockName, { ttlSeconds }).lock({ signal });
          const [program, ...args] = command;
          if (program === undefined) await holdUntilLost(client, lock, format, signal);
          const exitCode = program === undefined ? 0 : await runUnderLock(lock, [program, ...args], dialect);
          if (lock.lost.aborted) throw new CommandError(messageOf(lock.lost.reason));
          return exitCode;
        }),
      );
    });
}

/**
 * Prints the key of a held lock or an election's leadership. Then waits until the lock or leadership is lost,
 * or until `signal` is aborted.
 */
export async function holdUntilLost(
  client: QuorateClient,
  { key, lost }: Pick<HeldLock, "key" | "lost">,
  format: OutputFormat,
  signal: AbortSignal,
): Promise<void> {
  printKeys(await client.range(exactly(key), { signal }), format);
  const stopSignal = AbortSignal.any([signal, lost]);
  if (!stopSignal.aborted) await once(stopSignal, "abort");
}

export function printKeys(result: RangeResult, format: OutputFormat): void {
  process.stdout.write(renderRange(resultEscaper({ hex: false }, format)(result), format));
}

/**
 * Runs a command while the lock is held. The command gets the same environment variables as under
 * `etcdctl lock`. It also gets a fencing token, which it can pass to other systems so that they reject a
 * stale lock holder.
 */
function runUnderLock(
  lock: HeldLock,
  command: readonly [string, ...string[]],
  dialect: Dialect,
): Promise<number> {
  const environment = {
    ETCD_LOCK_KEY: lock.keyText,
    ETCD_LOCK_REV: `${lock.revision}`,
    QUORATE_FENCING_TOKEN: `${lock.fencingToken}`,
  };
  return runCommandUnderLock(command, lock, { environment, awaitsBackground: dialect === "quorate" });
}
