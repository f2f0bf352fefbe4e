import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { EtcdServer } from "../harness/etcd-server";
import { MemoryLoad, takeTreeMemory } from "../harness/memory-load";
import { processUsage } from "../harness/process-usage";
import { processTree } from "../harness/process-tree";
import { SmallRequests } from "../harness/small-requests";
import { startStackedMembers } from "./stacked-members";
import { textTable } from "./text-table";

const usage = `Measures the memory of a member with its broker, at rest and under one load after the other.

  --memory-limit SIZE  (none)
  --etcd               measures etcd instead
  --program DIR        measures another built checkout instead
  --members N          (1); the table shows the largest
  --data-mib N         size of the data that is written and read (1024)
  --only STEP,…        rest, leases, write, pages, snapshot, puts, lists, watchers, readers, connections,
                       large-keys, and after that: keep-value, create-else-get, change-lease, large-range; afterwards`;

const KIB = 1024;
const MIB = 1024 * KIB;
const VALUE_BYTES = 10 * KIB;
const PAGE_KEYS = 500;
const REST_MS = 12_000;
const QUOTA_FLAGS = ["--quota-backend-bytes", String(64 * 1024 * MIB)];

function stepsOf(load: MemoryLoad, dataMib: number): Record<string, () => Promise<unknown>> {
  const keys = Math.ceil((dataMib * MIB) / VALUE_BYTES);
  const pages = Math.ceil(keys / PAGE_KEYS);
  const list = (pages: number, callers: number) =>
    load.list("data/", { keys, limit: PAGE_KEYS, pages, callers });
  const small = new SmallRequests(load);
  return {
    rest: () => pause(REST_MS),
    leases: () => load.grantLeases(10_000, 100),
    write: () => load.write("data/", keys, VALUE_BYTES, 100),
    pages: () => list(pages, 1),
    snapshot: () => load.saveSnapshot(),
    puts: () => load.write("large/", 400, MIB, 200),
    lists: () => list(200, 100),
    watchers: async () => {
      await load.stallWatchers("watched/", 500);
      await load.write("watched/", 5000, VALUE_BYTES, 10);
      load.closeStalled();
    },
    readers: async () => {
      await load.stallReaders("data/", 100, 500);
      await list(10, 2);
      load.closeStalled();
    },
    connections: async () => {
      await load.idle(10_000);
      await list(10, 2);
      load.closeStalled();
    },
    "large-keys": () => small.writeLargeKeys(),
    "keep-value": () => small.keepValue(),
    "create-else-get": () => small.createElseGet(),
    "change-lease": () => small.changeLease(),
    "large-range": () => small.listLargeKeys(),
    afterwards: () => pause(REST_MS),
  };
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      "memory-limit": { type: "string" },
      etcd: { type: "boolean" },
      program: { type: "string" },
      members: { type: "string", default: "1" },
      "data-mib": { type: "string", default: "1024" },
      only: { type: "string" },
    },
  });
  await using cleanUp = new AsyncDisposableStack();
  const members = Number(values.members);
  const limit = values["memory-limit"] === undefined ? [] : ["--memory-limit", values["memory-limit"]];
  const { address, pids } = values.etcd
    ? await startEtcd(cleanUp, members)
    : await startQuorate(cleanUp, { members, flags: [...QUOTA_FLAGS, ...limit], build: values.program });
  using load = new MemoryLoad(`http://${address}`);
  const steps = stepsOf(load, Number(values["data-mib"]));
  const cpuSeconds = (): number => processUsage(pids.flatMap(processTree)).cpuSeconds;
  const rows: string[][] = [];
  for (const name of values.only?.split(",") ?? Object.keys(steps)) {
    const step = steps[name];
    if (step === undefined) throw new TypeError(`There is no step ${name}.`);
    const startedAt = performance.now();
    const cpuBefore = cpuSeconds();
    const refusedBefore = load.refused;
    await step();
    const all = pids.map(takeTreeMemory);
    const sizes = (["peak", "resident", "anonymous"] as const).map((kind) =>
      Math.max(...all.map((one) => one[kind])),
    );
    const seconds = [(performance.now() - startedAt) / 1000, cpuSeconds() - cpuBefore];
    const row = [name, ...sizes.map((mib) => mib.toFixed(0)), ...seconds.map((one) => one.toFixed(1))];
    rows.push([...row, `${load.refused - refusedBefore}`]);
    process.stderr.write(`${rows.at(-1)!.join(" ")}\n`);
  }
  console.log(
    textTable(["step", "peak MiB", "then MiB", "anonymous", "seconds", "processor s", "refused"], rows, []),
  );
}

interface Target {
  readonly address: string;
  readonly pids: readonly number[];
}

async function startEtcd(cleanUp: AsyncDisposableStack, members: number): Promise<Target> {
  const etcd = cleanUp.use(await EtcdServer.start(members, QUOTA_FLAGS));
  return { address: await etcd.leaderAddress(), pids: etcd.pids };
}

async function startQuorate(...how: Parameters<typeof startStackedMembers>): Promise<Target> {
  const { cluster } = await startStackedMembers(...how);
  const { address } = cluster.planOf(await cluster.leader());
  return { address, pids: cluster.initialMembers.map((name) => cluster.pidOf(name)!) };
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
