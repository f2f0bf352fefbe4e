import { parseArgs } from "node:util";

import { processUsage } from "../harness/process-usage";
import { threadUsage, usedSince } from "../harness/thread-usage";
import { ClusterTraffic } from "./cluster-traffic";
import { percentile } from "./load";
import { pairedFigure, type Sample } from "./paired-figures";
import { startStackedTargets, type StackedTarget } from "./stacked-targets";
import { textTable } from "./text-table";

const usage = `Sends the traffic of a Kubernetes at a fixed rate to \`quorate member\` and to etcd, in alternating rounds.

  --nodes N        nodes of the Kubernetes, each with ten pods (1000)
  --members N      members of each store, each with one API server (3)
  --rounds N       (5)
  --seconds N      length of one round (6)
  --warm-up N      seconds of traffic before the first round (30)
  --program DIR    also measures another build of Quorate: the folder of its checkout; may be repeated
  --witness URL    gives Quorate this witness in place of one member; it needs an odd number of members
  --plain          without TLS
  --threads        also shows the share of a core and the wake-ups of each kind of thread

The environment variable ETCD_PROGRAM can name another etcd than that on the PATH.`;

/**
 * The warm-up has the rate of this many nodes, so that V8 has soon compiled as much as in a member that has
 * run for minutes.
 */
const WARM_UP_NODES = 4000;
const WARM_UP_TURN_SECONDS = 2;

async function main(): Promise<void> {
  const number = (otherwise: number) => ({ type: "string", default: `${otherwise}` }) as const;
  const { values } = parseArgs({
    options: {
      ...{ nodes: number(1000), members: number(3), rounds: number(5), seconds: number(6) },
      "warm-up": number(30),
      program: { type: "string", multiple: true, default: [] },
      witness: { type: "string" },
      plain: { type: "boolean", default: false },
      threads: { type: "boolean", default: false },
    },
  });
  const [nodes = 0, members = 0, rounds = 0, seconds = 0, warmUp = 0] = (
    ["nodes", "members", "rounds", "seconds", "warm-up"] as const
  ).map((name) => {
    if (!(Number(values[name]) >= 1)) throw new TypeError(`--${name} needs a number from 1 on`);
    return Number(values[name]);
  });
  await using cleanUp = new AsyncDisposableStack();
  const stores = [];
  for (const target of await startStackedTargets(cleanUp, {
    members,
    isPlain: values.plain,
    witness: values.witness,
    builds: values.program,
  })) {
    const addresses = await target.addresses();
    // Each store has as many API servers.
    const servers = Array.from({ length: members }, (_, at) => addresses[at % addresses.length]!);
    const traffic = cleanUp.use(new ClusterTraffic(servers, nodes, target.certificates));
    await traffic.prepare();
    stores.push({ target, traffic, samples: [] as Sample[] });
  }
  // The stores take short turns, because a member that is idle for half a minute drops its compiled code.
  for (let second = 0; second < warmUp; second += WARM_UP_TURN_SECONDS)
    for (const { traffic } of stores) await traffic.run(WARM_UP_TURN_SECONDS, WARM_UP_NODES / nodes);
  for (let round = 0; round < rounds; round += 1) {
    // Every second round has the reverse order, so that no store always follows the same one.
    for (const { target, traffic, samples } of round % 2 === 0 ? stores : stores.toReversed())
      samples.push(await measure(target, traffic, { seconds, hasThreads: values.threads }));
  }
  console.log(
    `${nodes} nodes, ${members} members, medians of ${rounds} rounds; ratios to etcd in brackets\n`,
  );
  console.log(figuresTable(stores));
}

async function measure(
  { pids, addresses }: StackedTarget,
  traffic: ClusterTraffic,
  { seconds, hasThreads }: { seconds: number; hasThreads: boolean },
): Promise<Sample> {
  const members = (await addresses()).length;
  const before = threadUsage(pids());
  const { writes, reads, events, failures } = await traffic.run(seconds);
  const used = usedSince(before, threadUsage(pids()));
  const sample: Record<string, number> = {
    "% of a core for each member": used.get("all")!.cpuMs / seconds / 10 / members,
    "MiB for each member": processUsage(pids()).residentMib / members,
    "anonymous MiB for each member": processUsage(pids()).anonymousMib / members,
    "% of a core for the cluster": used.get("all")!.cpuMs / seconds / 10,
    "MiB for the cluster": processUsage(pids()).residentMib,
  };
  for (const [name, times] of Object.entries({ write: writes, event: events, read: reads })) {
    const sorted = Float64Array.from(times).sort();
    sample[`${name}, median ms`] = percentile(sorted, 0.5);
    sample[`${name}, p99 ms`] = percentile(sorted, 0.99);
  }
  sample["failed calls"] = failures.length;
  for (const [name, { cpuMs, wakeUps }] of hasThreads ? used : []) {
    sample[`${name}: % of a core`] = cpuMs / seconds / 10 / members;
    sample[`${name}: wake-ups/s`] = wakeUps / seconds / members;
  }
  return sample;
}

/** @param stores etcd comes first. */
function figuresTable(stores: readonly { target: StackedTarget; samples: readonly Sample[] }[]): string {
  const names = new Set(stores.flatMap(({ samples }) => samples.flatMap((sample) => Object.keys(sample))));
  const rows = [...names].map((name) => [
    name,
    ...stores.map(({ samples }, at) => {
      const { value, ratio } = pairedFigure(name, samples, stores[0]!.samples);
      if (Number.isNaN(value)) return "";
      return value.toFixed(1) + (at > 0 && Number.isFinite(ratio) ? ` (${ratio.toFixed(2)})` : "");
    }),
  ]);
  return textTable(["", ...stores.map(({ target }) => target.name)], rows, [""]);
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
