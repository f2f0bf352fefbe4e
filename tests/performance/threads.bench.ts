import { parseArgs } from "node:util";

import { threadUsage, usedSince } from "../harness/thread-usage";
import { generateLoad, generateWatchLoad } from "./generate-load";
import type { TargetAddress } from "./load-target";
import { startSecuredMembers } from "./stacked-members";
import { scenarios, type CallLoad, type Scenario } from "./stacked-scenarios";
import { textTable } from "./text-table";

const usage = `Measures the processor time of a call on each kind of thread, in three \`quorate member\` processes together.

  --only TEXTS     scenarios of stacked.bench.js whose name contains one of these texts, separated by commas
                   (puts and gets of 256 B by 1 and by 100 callers)
  --seconds N      length of each measurement (5)`;

const CHOSEN = ["put", "get"].flatMap((operation) => [
  `${operation} 256 B by 1 caller`,
  `${operation} 256 B by 100 callers`,
]);
const WARM_UP_SECONDS = 3;

type Target = TargetAddress & { readonly door: "grpc" };

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { only: { type: "string", default: CHOSEN.join() }, seconds: { type: "string", default: "5" } },
  });
  const seconds = Number(values.seconds);
  const texts = values.only.split(",");
  const chosen = scenarios.filter(({ name }) => texts.some((text) => name.includes(text)));
  if (!(seconds > 0) || chosen.length === 0) throw new TypeError("an option has a wrong value");
  await using cleanUp = new AsyncDisposableStack();
  const environment = { QUORATE_BALLAST_BYTES: "0" };
  const { cluster, pids, secrets } = await startSecuredMembers(cleanUp, { members: 3, environment });
  const { address } = cluster.planOf(await cluster.leader());
  const target: Target = { door: "grpc", address, certificates: secrets.certificates };
  const columns: ReadonlyMap<string, number>[] = [];
  for (const scenario of chosen) {
    if (scenario.kind === "calls" && scenario.load.operation !== "put") await fill(scenario.load, target);
    await run(scenario, target, WARM_UP_SECONDS);
    const before = threadUsage(pids());
    const calls = await run(scenario, target, seconds);
    const used = usedSince(before, threadUsage(pids()));
    columns.push(new Map([...used].map(([name, { cpuMs }]) => [name, (cpuMs * 1000) / calls])));
  }
  const names = new Set(columns.flatMap((column) => [...column.keys()]));
  const rows = [...names]
    .map((name) => [name, ...columns.map((column) => Math.round(column.get(name) ?? 0))] as const)
    .filter(([, ...figures]) => figures.some((us) => us > 0))
    .map((row) => row.map(String));
  console.log(textTable(["µs of a call on", ...chosen.map(({ name }) => name)], rows, ["µs of a call on"]));
}

async function fill(load: CallLoad, target: Target): Promise<void> {
  await generateLoad({
    ...load,
    target,
    seed: 1,
    operation: "fill",
    callers: 100,
    seconds: 0,
    warmUpSeconds: 0,
  });
}

/** @returns The number of calls. For watchers it is the number of puts. */
async function run(scenario: Scenario, target: Target, seconds: number): Promise<number> {
  if (scenario.kind === "watch") {
    const puts = Math.ceil(scenario.load.putsPerSecond * seconds);
    await generateWatchLoad({ ...scenario.load, ...target, puts });
    return puts;
  }
  const { calls } = await generateLoad({ target, seed: 1, ...scenario.load, seconds, warmUpSeconds: 0 });
  return calls;
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
