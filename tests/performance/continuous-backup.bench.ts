import { randomBytes } from "node:crypto";
import { rm } from "node:fs/promises";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { parseArgs } from "node:util";
import {
  BackupRepository,
  chainOf,
  chainTo,
  openBlobStore,
  type BackupChain,
  type Manifest,
} from "@quorate/backup";

import { WriteLoad } from "../e2e/write-load";
import { run } from "../harness/child-process";
import { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { KeptProcess } from "../harness/kept-process";
import { MemberCluster } from "../harness/member-cluster";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../harness/object-storage";
import { peakMemoryMib } from "../harness/process-memory";
import { processTree } from "../harness/process-tree";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";
import { threadUsage, usedSince } from "../harness/thread-usage";
import { ClusterTraffic } from "./cluster-traffic";
import { percentile } from "./load";
import { textTable } from "./text-table";

const usage = `Measures a continuous backup to MinIO under the traffic of a Kubernetes: its cost, its RPO and its RTO.

  --nodes N       nodes of the Kubernetes (1000)
  --megabytes N   size of the store (1000)
  --rounds N      of ten seconds with the agent, and ten with the agent paused (8)
  --changes N     megabytes of changes after the full backup, before everything is killed (400)`;

const VALUE_BYTES = 8000;
const FILL_KEYS = 64;
const ROUND_SECONDS = 10;
/** The changes of half an hour are written in a few minutes. */
const FAST = 5;
const LONG = { withinMs: 3_600_000, everyMs: 1000 };
const DAY_SECONDS = 86_400;

type Row = readonly [what: string, figure: string];

class Bench {
  readonly rows: Row[] = [];

  constructor(
    private readonly members: MemberCluster,
    private readonly traffic: ClusterTraffic,
    private readonly agent: KeptProcess,
    private readonly repository: BackupRepository,
  ) {}

  note(what: string, figure: string): void {
    this.rows.push([what, figure]);
    process.stderr.write(`${what}: ${figure}\n`);
  }

  async backups(): Promise<readonly Manifest[]> {
    return (await this.repository.list()).manifests;
  }

  /** The agent is paused and not stopped, so that it never has to begin anew. It catches up before the next round with it. */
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
      const [without, withAgent] = [median(samples.without, of), median(samples.with, of)];
      return `${without.toFixed(1)} → ${withAgent.toFixed(1)} (${(withAgent / without).toFixed(2)})`;
    };
    const leader = await this.members.leader();
    for (const [at, name] of this.members.founders.entries())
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
      ...this.members.founders.map((name) => processTree(this.members.pidOf(name)!)),
    ];
    const before = groups.map(threadUsage);
    const { writes } = await this.traffic.run(ROUND_SECONDS);
    const [agent = 0, ...members] = groups.map(
      (pids, at) => usedSince(before[at]!, threadUsage(pids)).get("all")!.cpuMs / ROUND_SECONDS / 10,
    );
    return { agent, members, p99: percentile(Float64Array.from(writes).sort(), 0.99) };
  }

  /** Sends the traffic with a writer beside it, and kills everything. A single kill could be lucky, so the backups' times tell the worst case too. */
  async measureLoss(seconds: number): Promise<void> {
    using stack = new DisposableStack();
    const client = stack.adopt(new EtcdClient({ address: this.members.planOf("m1").address }), (one) =>
      one.close(),
    );
    const load = new WriteLoad({ prefix: "probe/", writers: 1, pace: "calm" }, client);
    await this.traffic.run(seconds);
    this.note("agent: peak MiB", peakMemoryMib(this.agent.pid!).toFixed(0));
    const killedAt = performance.now();
    await Promise.all([this.agent.kill(), ...this.members.founders.map((name) => this.members.kill(name))]);
    await load.stop();
    const { revision } = chainTo(await this.backups(), "newest");
    const firstLost = load.acknowledged.find((write) => write.revision > revision);
    this.note(
      "RPO when all are killed, s",
      ((killedAt - (firstLost?.returnedAt ?? killedAt)) / 1000).toFixed(2),
    );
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
    options: { nodes: number(1000), megabytes: number(1000), rounds: number(8), changes: number(400) },
  });
  const [nodes = 0, megabytes = 0, rounds = 0, changes = 0] = (
    ["nodes", "megabytes", "rounds", "changes"] as const
  ).map((name) => {
    if (!(Number(values[name]) >= 1)) throw new TypeError(`--${name} needs a number from 1 on`);
    return Number(values[name]);
  });
  Object.assign(process.env, S3_CREDENTIALS);
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await temporaryFolder("continuous-bench"));
  const minio = stack.use(await startObjectStorage(MINIO));
  const proxy = stack.use(await startCountingProxy(minio.endpoint));
  const targetAt = (endpoint: string): string => `s3://backups/bench?endpoint=${endpoint}&region=us-east-1`;
  const members = stack.use(
    await MemberCluster.plan({ members: 3, flags: ["--quota-backend-bytes", `${8 * 2 ** 30}`] }),
  );
  members.startFounders();
  await members.leader();
  const addresses = members.plans.map(({ address }) => address);
  await fill(addresses[0]!, megabytes * 1e6 - nodes * 10 * VALUE_BYTES);
  const traffic = stack.use(new ClusterTraffic(addresses, nodes));
  await traffic.prepare();

  const command = [
    "backup",
    "agent",
    "--data-dir",
    members.planOf("m1").dataDir,
    "--continuous",
    "--target",
    targetAt(proxy.url),
  ];
  const agent = new KeptProcess({
    command: [
      nodeExecutable,
      serviceMain("quorate"),
      ...command,
      "--full-schedule",
      "off",
      "--verify-schedule",
      "off",
    ],
    logPath: join(folder.path, "agent.log"),
  });
  stack.defer(() => agent.kill());
  agent.start();
  const store = stack.use(await openBlobStore(targetAt(minio.endpoint)));
  const bench = new Bench(
    members,
    traffic,
    agent,
    new BackupRepository({ cluster: members.name, key: undefined }, { store }),
  );
  const begunAt = performance.now();
  await eventually("the full backup", LONG, async () => {
    await traffic.run(30);
    return (await bench.backups()).some(({ kind }) => kind === "full");
  });
  bench.note("first full backup: less than s", ((performance.now() - begunAt) / 1000).toFixed(0));
  await bench.measureCost(rounds);

  const changedBytes = async (): Promise<number> =>
    bytesOf(chainTo(await bench.backups(), "newest").chain.slice(1));
  while ((await changedBytes()) < changes * 1e6) await traffic.run(30, FAST);
  // Two minutes bring the merges back to their usual pace.
  await traffic.run(60);
  const [countedFrom, before] = [Date.now(), new Map(proxy.requests)];
  await bench.measureLoss(120);
  const perDay = DAY_SECONDS / 120;
  for (const [method, count] of proxy.requests)
    bench.note(
      `${method} requests a day`,
      `${Math.round(((count - (before.get(method) ?? 0)) * perDay) / 1000) * 1000}`,
    );
  const backups = await bench.backups();
  bench.note(
    "RPO at the worst moment of those 2 min, s",
    (proxy.worstLossMs(countedFrom, backups) / 1000).toFixed(2),
  );

  const newest = chainTo(backups, "newest");
  const restore = async (point: BackupChain): Promise<number> => {
    const [dataDir, startedAt] = [join(folder.path, "restored"), performance.now()];
    const flags = ["--from", targetAt(minio.endpoint), "--backup", point.id, "--data-dir", dataDir];
    const { exitCode, stderr } = await run(nodeExecutable, [serviceMain("quorate"), "restore", ...flags], {
      timeoutMs: LONG.withinMs,
    });
    if (exitCode !== 0) throw new Error(stderr);
    const seconds = (performance.now() - startedAt) / 1000;
    await rm(dataDir, { recursive: true });
    return seconds;
  };
  const [base, ...pieces] = newest.chain as [Manifest, ...Manifest[]];
  const [fullSeconds, seconds] = [await restore(chainOf(backups, base.id)), await restore(newest)];
  const mb = (bytes: number): string => `${(bytes / 1e6).toFixed(0)} MB`;
  bench.note(`restore of the full backup, ${mb(base.rowBytes)}, s`, fullSeconds.toFixed(1));
  bench.note(`restore with ${mb(bytesOf(pieces))} of changes, s`, seconds.toFixed(1));
  bench.note(
    "time for each byte, against the full backup",
    (seconds / bytesOf(newest.chain) / (fullSeconds / base.rowBytes)).toFixed(2),
  );
  console.log(
    `${nodes} nodes, 3 members; arrows lead from a paused agent to a running one, medians of ${rounds} rounds\n`,
  );
  console.log(textTable(["what", "figure"], bench.rows, ["what"]));
}

function bytesOf(backups: readonly Manifest[]): number {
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

interface CountingProxy extends AsyncDisposable {
  readonly url: string;
  /** By method. */
  readonly requests: ReadonlyMap<string, number>;
  /** The longest time from the state of one piece until the next one was stored, since `from`. */
  worstLossMs(from: number, backups: readonly Manifest[]): number;
}

async function startCountingProxy(endpoint: string): Promise<CountingProxy> {
  const requests = new Map<string, number>();
  /** When the first manifest of each revision was stored. */
  const storedAt = new Map<number, number>();
  const proxy = createServer((received, answer) => {
    const { method = "", url = "", headers } = received;
    const kind = url.includes("list-type") ? "LIST" : method;
    requests.set(kind, (requests.get(kind) ?? 0) + 1);
    const passed = request(`${endpoint}${url}`, { method, headers }, (response) => {
      const revision = Number(/z-(\d+)-incr-\w+\/manifest/.exec(url)?.[1]);
      if (method === "PUT" && !storedAt.has(revision)) storedAt.set(revision, Date.now());
      response.pipe(answer.writeHead(response.statusCode!, response.headers));
    });
    received.pipe(passed.on("error", () => answer.destroy()));
  });
  await new Promise<void>((resolve) => void proxy.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    requests,
    worstLossMs: (from, backups) => {
      const ends = backups
        .flatMap(({ marks, createdAt, revision }) => [
          ...marks.filter(({ index }) => index !== undefined),
          { time: createdAt, revision },
        ])
        .filter(({ time }) => time >= from);
      return Math.max(
        ...ends.slice(1).map(({ revision }, at) => (storedAt.get(revision) ?? 0) - ends[at]!.time),
      );
    },
    [Symbol.asyncDispose]: () =>
      new Promise((resolve) => {
        proxy.close(() => resolve());
        proxy.closeAllConnections();
      }),
  };
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
