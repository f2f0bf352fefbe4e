import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { buildEarlier } from "../harness/earlier-build";
import { serviceMain } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { BulkStore, type Cost } from "./bulk-store";
import { ClusterTraffic } from "./cluster-traffic";
import { percentile } from "./load";
import { pairedFigure, type Sample } from "./paired-figures";
import { textTable } from "./text-table";

const usage = `Measures how long one member of Quorate and of etcd needs to move all its data, in alternating rounds.

  --megabytes N     size of the store, in objects of 4 KB (500). The disk needs ten times as much
  --rounds N        (3)
  --uncompacted     keeps all history. By default it is compacted, as in Kubernetes
  --memory-limit S  for Quorate's members and commands
  --latency COMMIT  measures instead the p99 of writes during these operations, beside that commit

etcd, etcdctl and etcdutl 3.5 or newer must be on the PATH.`;

const NODES = 1000;
/** For the compactions of RocksDB after the filling. */
const SETTLE_MS = 15_000;
const WARM_UP = { seconds: 10, speed: 4 };
const UNDISTURBED_MS = 5000;

const SAVE = "etcdctl snapshot save";
const CATCH_UP = "a new member catches up";
const RESTORE = "restore a snapshot, to the first write";
const FAST_CATCH_UP = ["--snapshot-bytes-per-second", `${2 ** 30}`];

interface Operation {
  readonly name: string;
  readonly run: (store: BulkStore) => Promise<Cost>;
  /** etcd lacks the operation, and is measured with this one. */
  readonly inEtcd?: string;
}

const OPERATIONS: readonly Operation[] = [
  { name: "etcdctl endpoint hashkv", run: (store) => store.hash() },
  { name: SAVE, run: (store) => store.saveSnapshot() },
  { name: "quorate backup now --full --rate 0", run: (store) => store.backUp(), inEtcd: SAVE },
  { name: CATCH_UP, run: (store) => store.catchUp() },
  {
    name: "the same with a limit of 1 GiB/s",
    run: (store) => store.catchUp(FAST_CATCH_UP),
    inEtcd: CATCH_UP,
  },
  { name: RESTORE, run: (store) => store.restoreSnapshot() },
  { name: "restore a backup, to the first write", run: (store) => store.restoreBackup(), inEtcd: RESTORE },
  { name: "restart after kill -9", run: (store) => store.restart() },
];

/** Every second round has the reverse order, so that no store always follows the same one. */
function inTurns<T>(both: readonly T[], round: number): readonly T[] {
  return round % 2 === 0 ? both : both.toReversed();
}

async function timesTable(etcd: BulkStore, quorate: BulkStore, rounds: number): Promise<string> {
  const samples = new Map<BulkStore, Sample[]>([etcd, quorate].map((store) => [store, []]));
  const peaks = new Map<string, number>();
  for (let round = 0; round < rounds; round += 1) {
    for (const store of inTurns([etcd, quorate], round)) {
      const sample: Record<string, number | undefined> = {};
      // The files of the other store may have pushed these out of the page cache.
      await store.hash();
      for (const { name, run, inEtcd } of OPERATIONS) {
        if (store === etcd && inEtcd !== undefined) sample[name] = sample[inEtcd];
        else {
          const { seconds, peakMib = 0 } = await run(store);
          sample[name] = seconds;
          peaks.set(name, Math.max(peaks.get(name) ?? 0, peakMib));
          console.error(`${store.options.name}: ${name}: ${seconds.toFixed(1)} s`);
        }
      }
      samples.get(store)!.push(sample);
    }
  }
  const rows = OPERATIONS.map(({ name }) => {
    const [theirs, ours] = [etcd, quorate].map((one) =>
      pairedFigure(name, samples.get(one)!, samples.get(etcd)!),
    );
    const peak = peaks.get(name) || undefined;
    return [
      name,
      ...[ours!.value, theirs!.value].map((s) => s.toFixed(1)),
      ours!.ratio.toFixed(2),
      peak?.toFixed(0) ?? "",
    ];
  });
  return textTable(["", "Quorate, s", "etcd, s", "ratio", "peak MiB"], rows, [""]);
}

async function latencyTable(stores: readonly BulkStore[], rounds: number): Promise<string> {
  using stack = new DisposableStack();
  const loads = [];
  for (const store of stores) {
    const traffic = stack.use(new ClusterTraffic([store.address], NODES));
    await traffic.prepare();
    loads.push({ store, traffic, samples: [] as Sample[] });
  }
  for (let round = 0; round < rounds; round += 1) {
    for (const { store, traffic, samples } of inTurns(loads, round)) {
      const sample: Record<string, number> = {};
      const during = async <T>(name: string, work: Promise<T>): Promise<T> => {
        const writes = new Array<number>();
        const begunAt = performance.now();
        let isDone = false;
        const done = work.finally(() => (isDone = true));
        while (!isDone) {
          const times = await traffic.run(0.5);
          if (times.failures.length > 0)
            throw new Error(`A call failed during ${name}: ${times.failures[0]}`);
          writes.push(...times.writes);
        }
        sample[`${name}: p99 ms`] = percentile(Float64Array.from(writes).sort(), 0.99);
        sample[`${name}: s`] = (performance.now() - begunAt) / 1000;
        return await done;
      };
      await traffic.run(WARM_UP.seconds / (round + 1), WARM_UP.speed);
      await during("nothing", pause(UNDISTURBED_MS));
      await during("a hash", store.hash());
      await during("a snapshot", store.saveSnapshot());
      await store.catchUp([], (work) => during("a catch-up", work));
      console.error(store.options.name, sample);
      samples.push(sample);
    }
  }
  const [earlier, present] = loads.map(({ samples }) => samples) as [Sample[], Sample[]];
  const rows = Object.keys(present[0]!).map((name) => {
    const { value, ratio } = pairedFigure(name, present, earlier);
    return [name, pairedFigure(name, earlier, earlier).value.toFixed(1), value.toFixed(1), ratio.toFixed(2)];
  });
  return textTable(["", ...stores.map(({ options }) => options.name), "ratio"], rows, [""]);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      megabytes: { type: "string", default: "500" },
      rounds: { type: "string", default: "3" },
      uncompacted: { type: "boolean", default: false },
      "memory-limit": { type: "string" },
      latency: { type: "string" },
    },
  });
  const megabytes = Number(values.megabytes);
  const rounds = Number(values.rounds);
  if (!(megabytes >= 1 && rounds >= 1))
    throw new TypeError("--megabytes and --rounds need numbers from 1 on");
  await using stack = new AsyncDisposableStack();
  const start = async (name: string, program: string | undefined): Promise<BulkStore> => {
    const store = stack.use(
      await BulkStore.start({ name, program, megabytes, memoryLimit: values["memory-limit"] }),
    );
    await store.fill();
    if (!values.uncompacted) await store.compact();
    return store;
  };
  const { latency: commit } = values;
  const build =
    commit &&
    (await buildEarlier(commit, join(stack.use(await temporaryDirectory("earlier-build")).path, "build")));
  const rival = await (commit ? start(commit, serviceMain("quorate", build)) : start("etcd", undefined));
  const quorate = await start("Quorate", serviceMain("quorate"));
  await pause(SETTLE_MS);
  const table = await (commit ? latencyTable([rival, quorate], rounds) : timesTable(rival, quorate, rounds));
  console.log(`${megabytes} MB, medians of ${rounds} rounds\n\n${table}`);
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
