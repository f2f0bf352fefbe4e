import { randomBytes } from "node:crypto";
import { maxOf, messageOf, pause } from "@quorate/base";
import { type QuorateClient } from "@quorate/client";
import { keyRange } from "../client/range-flags";
import { Command } from "commander";
import { withClient } from "../connection/connection";
import { withRetries } from "../connection/retries";
import { textLines } from "../output/output-format";
import { CommandError, ToolExit, usageError } from "../terminal/command-error";
import { interruptible } from "../terminal/interruption";
import { defragment } from "./endpoint-commands";
import type { EtcdctlFlags } from "./etcdctl-flags";

interface PerfFlags extends Omit<EtcdctlFlags, "cluster"> {
  /** The name of the load profile, such as "s" or "xl". */
  readonly load: string;
  readonly prefix: string;
  readonly autoCompact?: boolean;
  readonly autoDefrag?: boolean;
}

interface LoadProfile {
  /** The values of `--load` that select this profile. */
  readonly names: readonly string[];
  readonly writesPerSecond: number;
  /** The number of concurrent writers. */
  readonly writers: number;
}

export interface PerfMeasurement {
  /** How long the whole measurement took. */
  readonly seconds: number;
  /** The seconds that each successful write took. */
  readonly latencies: readonly number[];
  /** How often each error occurred. */
  readonly errors: ReadonlyMap<string, number>;
}

// The load profiles, the key and value sizes, and the pass thresholds are the same as in
// `etcdctl check perf`.
const LOAD_PROFILES: readonly LoadProfile[] = [
  { names: ["s", "small"], writesPerSecond: 150, writers: 50 },
  { names: ["m", "medium"], writesPerSecond: 1000, writers: 200 },
  { names: ["l", "large"], writesPerSecond: 8000, writers: 500 },
  { names: ["xl", "xLarge"], writesPerSecond: 15_000, writers: 1000 },
];
const PERF_CHECK_DURATION_MS = 60_000;
const KEY_BYTES = 256;
const TEST_VALUE = new Uint8Array(1024);

export function checkPerfCommand(): Command {
  return new Command("perf")
    .description(
      "test write performance: write keys for a minute, report throughput and latency, and delete the keys",
    )
    .option("--load <size>", "s, m, l or xl: 150, 1000, 8000 or 15000 writes per second", "s")
    .option("--prefix <prefix>", "where the keys go; there must be none yet", "/etcdctl-check-perf/")
    .option("--auto-compact", "afterwards, delete the history of all keys of the cluster")
    .option("--auto-defrag", "afterwards, run defrag")
    .action(async (flags: PerfFlags) => {
      const loadProfile = LOAD_PROFILES.find(({ names }) => names.includes(flags.load));
      if (loadProfile === undefined)
        throw usageError(`--load "${flags.load}" is not one of s, m, l, xl.`, ToolExit.UNSUPPORTED);
      if (flags.prefix === "")
        throw usageError("--prefix is empty, so the check would delete all keys at its end.");
      process.exitCode = await withClient(flags, (client) =>
        interruptible((signal) => runPerfCheck(client, loadProfile, flags, signal)),
      );
    });
}

async function runPerfCheck(
  client: QuorateClient,
  loadProfile: LoadProfile,
  flags: PerfFlags,
  signal: AbortSignal,
): Promise<number> {
  const range = keyRange(flags.prefix, { prefix: true });
  if ((await client.range(range, { countOnly: true })).count > 0)
    throw usageError(
      `prefix "${flags.prefix}" has keys. Delete them, or give another --prefix.`,
      ToolExit.INVALID_INPUT,
    );
  const lines = perfResultLines(
    await runWriteLoad(client, loadProfile, flags.prefix, signal),
    loadProfile.writesPerSecond,
  );
  const { revision } = await withRetries((options) => client.deleteRange(range, options));
  if (signal.aborted) throw new CommandError("The check was interrupted. Its keys are deleted.");
  if (flags.autoCompact === true) await client.compact(revision);
  if (flags.autoDefrag === true) await defragment(flags);
  process.stdout.write(textLines(lines));
  return lines.at(-1) === "PASS" ? 0 : 1;
}

async function runWriteLoad(
  client: QuorateClient,
  loadProfile: LoadProfile,
  keyPrefix: string,
  signal: AbortSignal,
): Promise<PerfMeasurement> {
  const latencies = [] as number[];
  const errors = new Map<string, number>();
  const beganAt = performance.now();
  let nextWriteAt = beganAt;
  const runWriter = async (): Promise<void> => {
    while (nextWriteAt < beganAt + PERF_CHECK_DURATION_MS && !signal.aborted) {
      // A writer that has fallen behind doesn't try to catch up.
      nextWriteAt = Math.max(nextWriteAt + 1000 / loadProfile.writesPerSecond, performance.now());
      await pause(Math.max(0, nextWriteAt - performance.now()));
      const sentAt = performance.now();
      await client.put(keyPrefix + randomBytes(8).toString("hex").padEnd(KEY_BYTES, "0"), TEST_VALUE).then(
        () => latencies.push((performance.now() - sentAt) / 1000),
        (error: unknown) => errors.set(messageOf(error), (errors.get(messageOf(error)) ?? 0) + 1),
      );
    }
  };
  await Promise.all(Array.from({ length: loadProfile.writers }, runWriter));
  return { seconds: (performance.now() - beganAt) / 1000, latencies, errors };
}

/** Returns the result lines of the performance check, in etcdctl's format. The last line is PASS or FAIL. */
export function perfResultLines(
  { seconds, latencies, errors }: PerfMeasurement,
  writesPerSecond: number,
): string[] {
  const meanOf = (values: readonly number[]): number =>
    values.reduce((sum, value) => sum + value, 0) / (values.length || 1);
  const achievedWritesPerSecond = latencies.length / seconds;
  const slowestLatency = Math.max(0, maxOf(latencies));
  const mean = meanOf(latencies);
  const standardDeviation = Math.sqrt(meanOf(latencies.map((latency) => (latency - mean) ** 2)));
  const lines = [
    ...(errors.size > 0 ? ["FAIL: too many errors"] : []),
    ...Array.from(errors, ([text, count]) => `FAIL: ERROR(${text}) -> ${count}`),
    `${achievedWritesPerSecond > 0.9 * writesPerSecond ? "PASS: Throughput is" : "FAIL: Throughput too low:"} ${Math.ceil(achievedWritesPerSecond)} writes/s`,
    `${slowestLatency <= 0.5 ? "PASS: Slowest request took" : "Slowest request took too long:"} ${slowestLatency.toFixed(6)}s`,
    `${standardDeviation <= 0.1 ? "PASS: Stddev is" : "Stddev too high:"} ${standardDeviation.toFixed(6)}s`,
  ];
  return [...lines, lines.every((line) => line.startsWith("PASS")) ? "PASS" : "FAIL"];
}
