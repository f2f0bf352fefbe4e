import { parseArgs } from "node:util";

import { etcdProgram } from "../harness/etcd-server";
import { median } from "./figures";
import { generateWatchLoad } from "./generate-load";
import { startStackedTargets, type StackedTarget } from "./stacked-targets";
import { textTable } from "./text-table";
import type { WatchLoadOptions, WatchLoadResult } from "./watch-load";

interface Scenario {
  readonly name: string;
  readonly load: Omit<WatchLoadOptions, "address">;
}

const VALUE_BYTES = 256;

/** Each scenario has up to five million events, or as many puts as fit into half a minute. */
const scenarios: readonly Scenario[] = [
  ...(
    [
      [1, 20_000],
      [10, 20_000],
      [100, 5000],
      [1000, 5000],
      [10_000, 500],
      // With more concurrent puts, etcd refuses some.
      [100_000, 10],
    ] as const
  ).map(([watchers, puts]) => ({
    name: `${watchers} on one key`,
    load: { watchers, keys: "one" as const, puts, callers: 50, valueBytes: VALUE_BYTES },
  })),
  ...[100, 10_000].map((watchers) => ({
    name: `${watchers} on own keys`,
    load: { watchers, keys: "own" as const, puts: 20_000, callers: 50, valueBytes: VALUE_BYTES },
  })),
  ...[1, 10_000].map((watchers) => ({
    name: `${watchers} on own keys, 100 puts/s`,
    load: {
      watchers,
      keys: "own" as const,
      puts: 500,
      callers: 1,
      putsPerSecond: 100,
      valueBytes: VALUE_BYTES,
    },
  })),
];

const usage = `Compares the watches of Quorate with those of a three-member etcd, if etcd is installed.

  --rounds N    number of measurements of everything (3)
  --only TEXT   scenarios whose name contains this`;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { rounds: { type: "string", default: "3" }, only: { type: "string", default: "" } },
  });
  const chosen = scenarios.filter(({ name }) => name.includes(values.only));
  const rounds = Number(values.rounds);
  if (!(rounds >= 1) || chosen.length === 0) throw new TypeError("There is nothing to measure.");
  await using cleanUp = new AsyncDisposableStack();
  const targets = await startStackedTargets(cleanUp, { builds: [], omitsEtcd: etcdProgram() === undefined });
  const results = new Map<string, WatchLoadResult[]>();
  for (let round = 0; round < rounds; round += 1) {
    for (const { name, load } of chosen) {
      // The order changes with every round.
      for (const { name: target, leader, certificates } of round % 2 === 0 ? targets : targets.toReversed()) {
        const result = await generateWatchLoad({ ...load, address: await leader(), certificates });
        const cell = `${name}/${target}`;
        results.set(cell, [...(results.get(cell) ?? []), result]);
        process.stderr.write(`round ${round + 1}/${rounds}  ${name} ${target}: ${describe(result)}\n`);
      }
    }
  }
  console.log(report(chosen, targets, results));
}

function describe({ createdPerSecond, eventsPerSecond, latency }: WatchLoadResult): string {
  const rates = `${Math.round(createdPerSecond)} created/s, ${Math.round(eventsPerSecond)} events/s`;
  return latency === undefined ? rates : `${rates}, p50 ${latency.p50.toFixed(2)} ms`;
}

function report(
  chosen: readonly Scenario[],
  targets: readonly StackedTarget[],
  results: ReadonlyMap<string, readonly WatchLoadResult[]>,
): string {
  const figure = (name: string, target: string, of: (result: WatchLoadResult) => number): number =>
    median((results.get(`${name}/${target}`) ?? []).map(of));
  const rows = chosen.flatMap(({ name }) =>
    targets.map(({ name: target }) => {
      const events = figure(name, target, ({ eventsPerSecond }) => eventsPerSecond);
      const rival = figure(name, "etcd", ({ eventsPerSecond }) => eventsPerSecond);
      return [
        name,
        target,
        Math.round(figure(name, target, ({ createdPerSecond }) => createdPerSecond)).toLocaleString("en-US"),
        Math.round(events).toLocaleString("en-US"),
        figure(name, target, ({ latency }) => latency?.p50 ?? Number.NaN).toFixed(2),
        figure(name, target, ({ latency }) => latency?.p99 ?? Number.NaN).toFixed(2),
        figure(name, target, ({ generatorCores }) => generatorCores).toFixed(2),
        target === "etcd" || Number.isNaN(rival) ? "" : `${(events / rival).toFixed(2)}x`,
      ].map((text) => (text === "NaN" ? "" : text));
    }),
  );
  const head = ["watchers", "target", "created/s", "events/s", "p50 ms", "p99 ms", "gen. cores", "vs. etcd"];
  return textTable(head, rows, ["watchers", "target"]);
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
