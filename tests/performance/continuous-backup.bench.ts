import { randomBytes } from "node:crypto";
import { parseArgs } from "node:util";
import { BackupRepository, findChainToTarget, openBlobStore, type Manifest } from "@quorate/backup";

import { WriteLoad } from "../e2e/support/write-load";
import { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../harness/object-storage";
import { forgetPeakMemory, peakMemoryMib } from "../harness/process-memory";
import { processTree } from "../harness/process-tree";
import { temporaryDirectory } from "../harness/temporary-directory";
import { threadUsage, usedSince } from "../harness/thread-usage";
import { BenchAgent, targetAt, worstRpoSeconds } from "./backup-agent";
import { BucketProxy } from "./bucket-proxy";
import { ClusterTraffic } from "./cluster-traffic";
import { percentile } from "./load";
import { textTable } from "./text-table";

const usage = `Measures a continuous backup to MinIO under the traffic of a Kubernetes: its cost and its RPO.

  --nodes N       nodes of the Kubernetes (1000)
  --megabytes N   size of the store (1000)
  --rounds N      of ten seconds with the agent, and ten with the agent paused (8)
  --changes N     megabytes of changes after the full backup, before everything is killed (400)
  --memory N      measures only the agent's memory, with one verification after the other, and with a container's
                  limit of N MiB; needs root`;

const VALUE_BYTES = 8000;
const FILL_KEYS = 64;
const ROUND_SECONDS = 10;
/** The changes of half an hour are written in a few minutes. */
const FAST = 5;
/**
 * For the measurement of memory. With the traffic's shorter default, a busy machine could compact what no
 * piece has yet.
 */
const KUBERNETES_COMPACTION_MS = 300_000;
const LONG = { withinMs: 3_600_000, everyMs: 1000 };

type Row = readonly [what: string, figure: string];

class Bench {
  readonly rows: Row[] = [];

  constructor(
    private readonly members: MemberCluster,
    private readonly traffic: ClusterTraffic,
    private readonly agent: BenchAgent,
    private readonly repository: BackupRepository,
  ) {}

  note(what: string, figure: string): void {
    this.rows.push([what, figure]);
    process.stderr.write(`${what}: ${figure}\n`);
  }

  async backups(): Promise<readonly Manifest[]> {
    return (await this.repository.list()).manifests;
  }

  async changedBytes(): Promise<number> {
    return totalSize(findChainToTarget(await this.backups(), "newest").chain.slice(1));
  }

  /**
   * The traffic is fast from the start. The peak is likely when pieces, a large merge and a verification
   * meet.
   */
  async measureMemory(changedBytes: number, proxy: BucketProxy): Promise<void> {
    const { agent, traffic } = this;
    const peakUntil = async (what: string, isDone: () => Promise<boolean> | boolean): Promise<void> => {
      do {
        await traffic.run(5 * FAST, FAST);
        agent.checkHealth();
      } while (!(await isDone()));
      this.note(`peak RSS ${what}, MiB`, peakMemoryMib(agent.pid!).toFixed(0));
      forgetPeakMemory(agent.pid!);
    };
    const verifications = (): number => agent.logged(/"backups":\[".*"verified"/).length;
    await peakUntil("during the full backup", () => agent.logged(/"backed up"/).length > 0);
    await using load = this.#probe();
    let seen = 0;
    await peakUntil("during verifications and merges", async () => {
      if (seen === verifications()) return false;
      seen = verifications();
      return (await this.changedBytes()) >= changedBytes;
    });
    this.note("worst RPO during the verifications, s", worstRpoSeconds(load.acknowledged, proxy).toFixed(2));
    const [base, ...changes] = findChainToTarget(await this.backups(), "newest").chain as [
      Manifest,
      ...Manifest[],
    ];
    this.note("verifications", `${verifications()}`);
    this.note("full backup, changes", `${mb(base.rowBytes)}, ${mb(totalSize(changes))}`);
    this.note("largest merged backup", mb(Math.max(...changes.map(({ rowBytes }) => rowBytes))));
  }

  /**
   * The agent is paused and not stopped, so that it never has to begin anew. It catches up before the next
   * round with it.
   */
  async measureCost(rounds: number): Promise<void> {
    const samples = { with: [] as Cost[], without: [] as Cost[] };
    for (let round = 0; round < rounds; round += 1) {
      samples.with.push(await this.#cost());
      process.kill(this.agent.pid!, "SIGSTOP");
      samples.without.push(await this.#cost());
      process.kill(this.agent.pid!, "SIGCONT");
      // With this, a round has one compaction, and it falls here.
      await this.traffic.run(ROUND_SECONDS);
    }
    const median = (costs: readonly Cost[], of: (cost: Cost) => number): number =>
      percentile(Float64Array.from(costs, of).sort(), 0.5);
    const pair = (of: (cost: Cost) => number): string => {
      const without = median(samples.without, of);
      const withAgent = median(samples.with, of);
      return `${without.toFixed(1)} → ${withAgent.toFixed(1)} (${(withAgent / without).toFixed(2)})`;
    };
    const leader = await this.members.leader();
    for (const [at, name] of this.members.initialMembers.entries())
      this.note(
        `${name}${name === leader ? ", the leader" : ""}: % of a core`,
        pair(({ members }) => members[at]!),
      );
    this.note(
      "writes: p99 ms",
      pair(({ p99 }) => p99),
    );
    this.note("agent: % of a core", median(samples.with, ({ agent }) => agent).toFixed(1));
  }

  async #cost(): Promise<Cost> {
    const groups = [
      [this.agent.pid!],
      ...this.members.initialMembers.map((name) => processTree(this.members.pidOf(name)!)),
    ];
    const before = groups.map(threadUsage);
    const { writes } = await this.traffic.run(ROUND_SECONDS);
    const [agent = 0, ...members] = groups.map(
      (pids, at) => usedSince(before[at]!, threadUsage(pids)).get("all")!.cpuMs / ROUND_SECONDS / 10,
    );
    return { agent, members, p99: percentile(Float64Array.from(writes).sort(), 0.99) };
  }

  /**
   * Sends the traffic with a writer beside it, and kills everything. A single kill could be lucky, so the
   * proxy's times tell the worst case too.
   */
  async measureLoss(seconds: number, proxy: BucketProxy): Promise<void> {
    await using load = this.#probe();
    await this.traffic.run(seconds);
    this.note("agent: peak MiB", peakMemoryMib(this.agent.pid!).toFixed(0));
    const killedAt = performance.now();
    await Promise.all([
      this.agent.kill(),
      ...this.members.initialMembers.map((name) => this.members.kill(name)),
    ]);
    await load.stop();
    const { revision } = findChainToTarget(await this.backups(), "newest");
    const firstLost = load.acknowledged.find((write) => write.revision > revision);
    this.note(
      "RPO when all are killed, s",
      ((killedAt - (firstLost?.returnedAt ?? killedAt)) / 1000).toFixed(2),
    );
    this.note(
      `RPO at the worst moment of the ${seconds} s before, s`,
      worstRpoSeconds(load.acknowledged, proxy, killedAt).toFixed(2),
    );
  }

  /** A slow writer, whose writes tell the RPO. */
  #probe(): WriteLoad & AsyncDisposable {
    const client = new EtcdClient({ address: this.members.planOf("m1").address });
    const load = new WriteLoad({ prefix: "probe/", writers: 1, pace: "calm" }, client);
    return Object.assign(load, { [Symbol.asyncDispose]: () => load.stop().finally(() => client.close()) });
  }
}

interface Cost {
  readonly agent: number;
  readonly members: readonly number[];
  readonly p99: number;
}

async function main(): Promise<void> {
  const number = (otherwise: number) => ({ type: "string", default: `${otherwise}` }) as const;
  const { values } = parseArgs({
    options: {
      nodes: number(1000),
      megabytes: number(1000),
      rounds: number(8),
      changes: number(400),
      memory: { type: "string" },
    },
  });
  const [nodes = 0, megabytes = 0, rounds = 0, changes = 0] = (
    ["nodes", "megabytes", "rounds", "changes"] as const
  ).map((name) => {
    if (!(Number(values[name]) >= 1)) throw new TypeError(`--${name} needs a number from 1 on`);
    return Number(values[name]);
  });
  const limitMib = values.memory === undefined ? undefined : Number(values.memory);
  if (limitMib !== undefined && !(limitMib >= 1)) throw new TypeError("--memory needs a number from 1 on");
  Object.assign(process.env, S3_CREDENTIALS);
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await temporaryDirectory("continuous-bench"));
  const minio = stack.use(await startObjectStorage(MINIO));
  const proxy = stack.use(await BucketProxy.start(minio.endpoint));
  const members = stack.use(
    await MemberCluster.plan({ members: 3, flags: ["--quota-backend-bytes", `${8 * 2 ** 30}`] }),
  );
  members.startInitialMembers();
  await members.leader();
  const addresses = members.plans.map(({ address }) => address);
  await fill(addresses[0]!, megabytes * 1e6 - nodes * 10 * VALUE_BYTES);
  const compactionMs = limitMib === undefined ? undefined : KUBERNETES_COMPACTION_MS;
  const traffic = stack.use(new ClusterTraffic(addresses, nodes, undefined, compactionMs));
  await traffic.prepare();

  const agent = stack.use(
    new BenchAgent({
      dataDir: members.planOf("m1").dataDir,
      endpoint: proxy.url,
      directory: directory.path,
      ...(limitMib !== undefined && { limitMib, verifySchedule: "@every 1s" }),
    }),
  );
  agent.start();
  const store = stack.use(await openBlobStore(targetAt(minio.endpoint)));
  const bench = new Bench(
    members,
    traffic,
    agent,
    new BackupRepository({ cluster: members.name, key: undefined }, { store }),
  );
  if (limitMib !== undefined) {
    await bench.measureMemory(changes * 1e6, proxy);
    console.log(
      `${FAST} times the traffic of ${nodes} nodes, 3 members; the agent's limit is ${limitMib} MiB\n`,
    );
    return console.log(textTable(["what", "figure"], bench.rows, ["what"]));
  }
  const begunAt = performance.now();
  await eventually("the full backup", LONG, async () => {
    await traffic.run(30);
    return (await bench.backups()).some(({ kind }) => kind === "full");
  });
  bench.note("first full backup: less than s", ((performance.now() - begunAt) / 1000).toFixed(0));
  await bench.measureCost(rounds);

  while ((await bench.changedBytes()) < changes * 1e6) await traffic.run(30, FAST);
  // Two minutes bring the merges back to their usual pace.
  await traffic.run(60);
  await bench.measureLoss(120, proxy);

  console.log(
    `${nodes} nodes, 3 members; arrows lead from a paused agent to a running one, medians of ${rounds} rounds\n`,
  );
  console.log(textTable(["what", "figure"], bench.rows, ["what"]));
}

function mb(bytes: number): string {
  return `${(bytes / 1e6).toFixed(0)} MB`;
}

function totalSize(backups: readonly Manifest[]): number {
  return backups.reduce((sum, { rowBytes }) => sum + rowBytes, 0);
}

/** Writes objects that the traffic leaves alone. They compress to half their size. */
async function fill(address: string, bytes: number): Promise<void> {
  using stack = new DisposableStack();
  const client = stack.adopt(new EtcdClient({ address, deadlineMs: 60_000 }), (one) => one.close());
  for (let at = 0; at * VALUE_BYTES < bytes; at += FILL_KEYS) {
    const success = Array.from({ length: FILL_KEYS }, (_, more) => ({
      requestPut: {
        key: Buffer.from(`/registry/configmaps/default/${at + more}`),
        value: Buffer.from(randomBytes(VALUE_BYTES / 2).toString("hex")),
      },
    }));
    await client.txn({ success });
  }
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
