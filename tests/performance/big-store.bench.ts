import { randomBytes, randomInt } from "node:crypto";
import { readdirSync } from "node:fs";
import { setPriority } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { EtcdClient, etcdMethods } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";
import { peakMemoryMib } from "../harness/process-memory";
import { generateLoad } from "./generate-load";
import { percentile } from "./load";

const usage = `Fills one member with objects of 15 KB that can't be compressed. Measures its disk space, a restart, and writers during
a compaction and during the snapshot for a new member. It needs 2.3 times the size of the store on disk.

  --gigabytes N   size of all values (30)`;

const VALUE_BYTES = 15_000;
const FILL_STEPS = 10;
/**
 * Each writer pauses after its put, like a controller. At full speed they would fill the disk during the
 * snapshot.
 */
const WRITERS = { count: 4, pauseMs: 20 };
const UNDISTURBED_MS = 20_000;
const STEP_MS_MAX = 3_600_000;

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { gigabytes: { type: "string", default: "30" } } });
  const bytes = Number(values.gigabytes) * 1e9;
  if (!(bytes > 0)) throw new TypeError("The size must be above 0.");
  const flags = ["--quota-backend-bytes", `${Math.ceil(bytes + 8 * 2 ** 30)}`];
  await using cluster = await MemberCluster.plan({ members: 1, flags }, 1);
  cluster.startInitialMembers();
  await cluster.leader();
  using store = new BigStore(cluster, Math.ceil(bytes / VALUE_BYTES / FILL_STEPS) * FILL_STEPS);
  await store.fill();
  await store.restart();
  await store.writeDuring("nothing", () => pause(UNDISTURBED_MS));
  await store.writeDuring("a compaction", () => store.compact());
  await store.writeDuring("nothing", () => pause(UNDISTURBED_MS));
  await store.printSpace();
  await store.writeDuring("a snapshot", () => store.addLearner());
  await store.printSpace();
}

class BigStore implements Disposable {
  readonly #client: EtcdClient;

  constructor(
    private readonly cluster: MemberCluster,
    private readonly keys: number,
  ) {
    this.#client = new EtcdClient({ address: cluster.planOf("m1").address });
  }

  /** Puts every key, and then replaces some at random, so that a compaction has versions to delete. */
  async fill(): Promise<void> {
    const target = { door: "grpc", address: this.cluster.planOf("m1").address } as const;
    const load = { target, callers: 100, warmUpSeconds: 0, valueBytes: VALUE_BYTES, seed: 1 };
    const keyCount = this.keys / FILL_STEPS;
    for (let keyFrom = 0; keyFrom < this.keys; keyFrom += keyCount) {
      const filled = await generateLoad({ ...load, operation: "fill", seconds: 0, keyFrom, keyCount });
      console.log(`${keyFrom + keyCount} keys: ${filled.callsPerSecond.toFixed(0)} puts/s`);
    }
    const { calls } = await generateLoad({ ...load, operation: "put", seconds: 15, keyCount: this.keys });
    console.log(`${calls} keys replaced`);
    await this.printSpace();
  }

  async restart(): Promise<void> {
    await this.cluster.kill("m1");
    const from = performance.now();
    this.cluster.start("m1");
    await eventually("a put", { withinMs: STEP_MS_MAX }, () => this.#client.put({ key: Buffer.from("up") }));
    console.log(`first put after kill -9: ${((performance.now() - from) / 1000).toFixed(1)} s`);
  }

  async compact(): Promise<void> {
    const revision = (await this.#client.status()).header?.revision ?? 0;
    await this.#client.call(etcdMethods.compact, { revision, physical: true }, STEP_MS_MAX);
  }

  /** Resolves when the new member has caught up with the writers. */
  async addLearner(): Promise<void> {
    const { peerUrl, address } = this.cluster.planOf("m2");
    await this.#client.call(etcdMethods.memberAdd, { peerURLs: [peerUrl], isLearner: true });
    this.cluster.start("m2");
    // A real new member has cores of its own.
    setPriority(this.cluster.pidOf("m2")!, 19);
    const learner = new EtcdClient({ address });
    try {
      await eventually("the learner", { withinMs: STEP_MS_MAX, everyMs: 1000 }, async () => {
        const wanted = Number((await this.#client.status()).raftAppliedIndex);
        const { isLearner, raftAppliedIndex } = await learner.status();
        return isLearner && Number(raftAppliedIndex) > wanted - 100;
      });
    } finally {
      learner.close();
    }
    console.log(`snapshots: ${this.cluster.logOf("m2").split("a snapshot is the state now").length - 1}`);
  }

  async writeDuring(what: string, work: () => Promise<void>): Promise<void> {
    const latencies: number[] = [];
    let failures = 0;
    let isDone = false;
    const write = async (): Promise<void> => {
      while (!isDone) {
        const key = Buffer.from(`bench/${`${randomInt(this.keys)}`.padStart(8, "0")}`);
        const calledAt = performance.now();
        await this.#client.put({ key, value: randomBytes(VALUE_BYTES) }).catch(() => (failures += 1));
        latencies.push(performance.now() - calledAt);
        await pause(WRITERS.pauseMs);
      }
    };
    const from = performance.now();
    const writers = Array.from({ length: WRITERS.count }, write);
    await work().catch((error: unknown) => {
      // The fill took long, so the other steps are still measured.
      console.error(error);
      process.exitCode = 1;
    });
    isDone = true;
    await Promise.all(writers);
    const seconds = (performance.now() - from) / 1000;
    const sorted = Float64Array.from(latencies).sort();
    const [p50, p99, longest] = [0.5, 0.99, 1].map((share) => percentile(sorted, share).toFixed(1));
    console.log(
      `during ${what} (${seconds.toFixed(0)} s): ${(sorted.length / seconds).toFixed(0)} puts/s, ` +
        `p50 ${p50} ms, p99 ${p99} ms, longest ${longest} ms, ${failures} failed`,
    );
  }

  async printSpace(): Promise<void> {
    const { dbSize, dbSizeOnDisk, dbSizeInUse } = await this.#client.status();
    const pid = this.cluster.pidOf("m1")!;
    const disk = (Number(dbSizeOnDisk) || Number(dbSize)) / 1e9;
    const data = Number(dbSizeInUse) / 1e9;
    console.log(
      `${data.toFixed(1)} GB take ${disk.toFixed(1)} GB on disk (${(disk / data).toFixed(2)}x); ` +
        `${readdirSync(`/proc/${pid}/fd`).length} open files; at most ${peakMemoryMib(pid).toFixed(0)} MiB of memory`,
    );
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
