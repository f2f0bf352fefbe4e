import { parseArgs } from "node:util";
import { freePort, TraceCollector } from "@quorate/testing";

import type { MemberCluster } from "../harness/member-cluster";
import { processUsage } from "../harness/process-usage";
import { generateLoad } from "./generate-load";
import type { TargetAddress } from "./load-target";
import { pairedFigure, type Sample } from "./paired-figures";
import { startStackedMembers, type StackedMembers } from "./stacked-members";
import { textTable } from "./text-table";

const usage = `Measures what OpenTelemetry costs puts. Three single members are loaded in turn: one without telemetry, one that exports
metrics, logs and 1 % of the traces, and one that tries the same with a dead collector.

  --rounds N    measurements of each, after one round of warm-up (5)
  --seconds N   length of each (2)
  --only NAME   one client: etcd, library or traced-library`;

const SAMPLED = 0.01;
const LOAD = { operation: "put", callers: 100, valueBytes: 256, keyCount: 10_000, seed: 1 } as const;

interface Setup {
  readonly name: string;
  readonly isOn: boolean;
  readonly members: StackedMembers;
}

/** With `traced-library` the application has a tracer too, and makes the sampling decisions. */
const CLIENTS: Readonly<Record<string, (cluster: MemberCluster, isOn: boolean) => TargetAddress>> = {
  etcd: (cluster) => ({ door: "grpc", address: cluster.planOf("m1").address }),
  library: (cluster) => library(cluster, undefined),
  "traced-library": (cluster, isOn) => library(cluster, isOn ? SAMPLED : undefined),
};

function library(cluster: MemberCluster, sampled: number | undefined): TargetAddress {
  return { door: "native", brokerUrl: cluster.planOf("m1").natsUrl, cluster: cluster.name, sampled };
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "2" },
      only: { type: "string" },
    },
  });
  const rounds = Number(values.rounds);
  const seconds = Number(values.seconds);
  const clients = Object.keys(CLIENTS).filter((name) => name === (values.only ?? name));
  if (!(rounds > 0 && seconds > 0 && clients.length > 0))
    throw new TypeError("An option has an invalid value.");
  await using cleanUp = new AsyncDisposableStack();
  const collector = cleanUp.use(await TraceCollector.start());
  const urls = {
    off: undefined,
    "1 % sampled": collector.url,
    "dead collector": `http://127.0.0.1:${await freePort()}`,
  };
  const setups: Setup[] = [];
  for (const [name, url] of Object.entries(urls)) {
    const members = await startStackedMembers(cleanUp, { members: 1, environment: variablesFor(url) });
    setups.push({ name, isOn: url !== undefined, members });
  }
  const rows: string[][] = [];
  for (const client of clients) rows.push(...(await compare(client, setups, rounds, seconds)));
  const head = ["client", "telemetry", "puts/s", "ratio", "member's µs of CPU per put", "ratio"];
  console.log(textTable(head, rows, ["client", "telemetry"]));
  const { spans, metrics, logs } = collector;
  console.log(
    `The collector got ${spans.length} spans, ${metrics.length} data points and ${logs.length} log records.`,
  );
}

function variablesFor(url: string | undefined): Record<string, string> {
  if (url === undefined) return { OTEL_SDK_DISABLED: "true" };
  return {
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_METRICS_EXPORTER: "otlp",
    OTEL_LOGS_EXPORTER: "otlp",
    OTEL_TRACES_SAMPLER: "parentbased_traceidratio",
    OTEL_TRACES_SAMPLER_ARG: `${SAMPLED}`,
    // With the default of 5 s, a member would export its last spans during the turn of the next member.
    OTEL_BSP_SCHEDULE_DELAY: "500",
  };
}

/** Returns a row for each setup, with its ratios to the first one. */
async function compare(
  client: string,
  setups: readonly Setup[],
  rounds: number,
  seconds: number,
): Promise<string[][]> {
  const runs = setups.map((setup) => ({ setup, samples: [] as Sample[] }));
  for (let round = 0; round <= rounds; round += 1)
    for (const { setup, samples } of round % 2 === 0 ? runs : runs.toReversed()) {
      const sample = await measure(client, setup, seconds);
      if (round > 0) samples.push(sample);
    }
  return runs.map(({ setup, samples }) => [
    client,
    setup.name,
    ...["callsPerSecond", "cpuMicroseconds"].flatMap((figure) => {
      const { value, ratio } = pairedFigure(figure, samples, runs[0]!.samples);
      return [value.toFixed(0), ratio.toFixed(2)];
    }),
  ]);
}

async function measure(client: string, { members, isOn }: Setup, seconds: number): Promise<Sample> {
  const warmUpSeconds = seconds / 2;
  const before = processUsage(members.pids()).cpuSeconds;
  const target = CLIENTS[client]!(members.cluster, isOn);
  const { callsPerSecond } = await generateLoad({ ...LOAD, target, seconds, warmUpSeconds });
  const cpuSeconds = processUsage(members.pids()).cpuSeconds - before;
  return {
    callsPerSecond,
    cpuMicroseconds: (cpuSeconds / (callsPerSecond * (seconds + warmUpSeconds))) * 1e6,
  };
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
