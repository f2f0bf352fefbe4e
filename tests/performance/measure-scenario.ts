import { setTimeout as sleep } from "node:timers/promises";

import { processUsage } from "../harness/process-usage";
import { generateLoad, generateWatchLoad } from "./generate-load";
import { TXN_OPERATIONS, type Operation } from "./load-operations";
import { scenarios, type Scenario } from "./stacked-scenarios";
import { fillTargets, MEMBERS, type StackedTarget } from "./stacked-targets";

/** One source of load with its scenarios. `stacked.bench` runs them against all targets in turn. */
export interface Suite {
  readonly scenarioNames: readonly string[];
  /** Gets the targets ready. */
  start(targets: readonly StackedTarget[], cleanUp: AsyncDisposableStack): Promise<Measure>;
}

/** @param scale The length of the measurement, as a multiple of the usual one. */
export type Measure = (
  scenario: string,
  target: StackedTarget,
  options: { readonly scale: number; readonly round: number },
) => Promise<ScenarioFigures>;

/** The results of one measurement. */
export type ScenarioFigures = {
  /** Absent if the calls came at a fixed rate. */
  readonly "calls/s": number | undefined;
  /** The latency of a call, or the time from a put to its event. */
  readonly "p50 ms": number | undefined;
  readonly "p99 ms": number | undefined;
  /** Processor time of all members together. */
  readonly "CPU µs/call": number | undefined;
  /** Bytes that each member writes to disk meanwhile, on average. Absent for reads. */
  readonly "disk B/call": number | undefined;
  /** Bytes of all values that were put. */
  readonly putBytes: number;
  /** Cores used by the load generator. Near 1, it limits the result. */
  readonly "gen. cores": number | undefined;
  /** Calls that failed. */
  readonly failures: number;
};

/** The result if no call succeeded. */
export const FAILED: ScenarioFigures = {
  "calls/s": undefined,
  "p50 ms": undefined,
  "p99 ms": undefined,
  "CPU µs/call": undefined,
  "disk B/call": undefined,
  putBytes: 0,
  "gen. cores": undefined,
  failures: 1,
};

const WARM_UP_SECONDS = 0.3;
/** Puts of a call. Other operations only read. */
const PUTS: Partial<Record<Operation, number>> = { put: 1, "txn-puts": TXN_OPERATIONS };

/** A target is quiet when it uses less than this share of a core for a moment. */
const QUIET = { cores: 0.25, forMs: 100, withinMs: 5000 };

/** The load of our own generator, which calls only the leader, for one second. */
export const ownGenerator: Suite = {
  scenarioNames: scenarios.map(({ name }) => name),
  async start(targets) {
    await fillTargets(targets);
    return async (name, target, { scale, round }) => {
      const scenario = scenarios.find((one) => one.name === name)!;
      const address = await target.leader();
      return await measureSettled(target, () =>
        load(scenario, { address, certificates: target.certificates, seconds: scale, seed: round + 1 }),
      );
    };
  },
};

/**
 * Loads a target and measures what a call takes. Work that the target does right afterwards, such as merging
 * files, counts as part of the calls and doesn't slow the next measurement.
 */
export async function measureSettled(
  { pids }: StackedTarget,
  load: () => Promise<Loaded>,
): Promise<ScenarioFigures> {
  const before = processUsage(pids());
  const { calls, putsPerCall, valueBytes, callsPerSecond, latency, generatorCores, failures } = await load();
  let after = processUsage(pids());
  for (let waitedMs = 0; waitedMs < QUIET.withinMs; waitedMs += QUIET.forMs) {
    const { cpuSeconds } = after;
    await sleep(QUIET.forMs);
    after = processUsage(pids());
    if ((after.cpuSeconds - cpuSeconds) * 1000 < QUIET.cores * QUIET.forMs) break;
  }
  const writtenBytes = (after.writtenBytes - before.writtenBytes) / MEMBERS;
  return {
    "calls/s": callsPerSecond,
    "p50 ms": latency?.p50,
    "p99 ms": latency?.p99,
    "CPU µs/call": ((after.cpuSeconds - before.cpuSeconds) * 1e6) / calls,
    "disk B/call": putsPerCall > 0 ? writtenBytes / calls : undefined,
    putBytes: calls * putsPerCall * valueBytes,
    "gen. cores": generatorCores,
    failures,
  };
}

/** What a source of load reports. */
export interface Loaded {
  readonly calls: number;
  readonly putsPerCall: number;
  readonly valueBytes: number;
  readonly callsPerSecond: number | undefined;
  readonly latency: { readonly p50: number; readonly p99: number } | undefined;
  readonly generatorCores: number;
  readonly failures: number;
}

async function load(
  scenario: Scenario,
  {
    address,
    certificates,
    seconds,
    seed,
  }: {
    readonly address: string;
    readonly certificates: string | undefined;
    readonly seconds: number;
    readonly seed: number;
  },
): Promise<Loaded> {
  const { valueBytes } = scenario.load;
  if (scenario.kind === "watch") {
    const puts = Math.ceil(scenario.load.putsPerSecond * seconds);
    const result = await generateWatchLoad({ ...scenario.load, address, certificates, puts });
    return { ...result, calls: puts, putsPerCall: 1, valueBytes, callsPerSecond: undefined, failures: 0 };
  }
  const { operation } = scenario.load;
  const target = { door: "grpc", address, certificates } as const;
  const result = await generateLoad({
    ...scenario.load,
    ...{ target, seconds, seed, warmUpSeconds: WARM_UP_SECONDS },
  });
  // With very slow calls, none may begin and end within the measured time.
  const latency = result.callsPerSecond > 0 ? result.latency : undefined;
  return { ...result, latency, valueBytes, putsPerCall: PUTS[operation] ?? 0 };
}
