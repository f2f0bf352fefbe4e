import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { processUsage } from "../harness/process-usage";
import { QuorateCluster } from "../harness/quorate-cluster";
import { barChart } from "./bar-chart";
import { generateLoad } from "./generate-load";
import type { LoadOptions, LoadResult } from "./load";
import { textTable } from "./text-table";

const usage = `Measures puts while a store grows and is compacted, and the time to recover a killed member.

  --keys N,…         sizes of the store, in rising order (10000,100000,1000000)
  --value-bytes N    (1024)
  --members N        (3)
  --callers N        concurrent callers (100)
  --seconds N        length of each measurement (5)
  --out FOLDER       also write growth.json and growth.svg there`;

/** The results for one size. */
interface Size {
  readonly keys: number;
  readonly puts: LoadResult;
  readonly putsWhileCompacting: LoadResult;
  /** The time from the restart of a killed member until it has caught up: a follower, if there is one. */
  readonly restartMs: number;
  /** The memory of the largest raft-node. */
  readonly residentMib: number;
  readonly databaseMib: number;
}

const CATCH_UP_WITHIN_MS = 120_000;
const FILL_CALLERS = 200;
/** More than the disk of any test machine. */
const QUOTA_BYTES = 2 ** 40;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      keys: { type: "string", default: "10000,100000,1000000" },
      "value-bytes": { type: "string", default: "1024" },
      members: { type: "string", default: "3" },
      callers: { type: "string", default: "100" },
      seconds: { type: "string", default: "5" },
      out: { type: "string" },
    },
  });
  const sizes = values.keys.split(",").map(Number);
  const [valueBytes = 0, members = 0, callers = 0, seconds = 0] = [
    ...[values["value-bytes"], values.members, values.callers, values.seconds],
  ].map(Number);
  const isSense = [...sizes, valueBytes, members, callers, seconds].every((n) => n > 0) && isAscending(sizes);
  if (!isSense) throw new TypeError("Sizes must grow, and all numbers be above 0.");
  const flags = ["--quota-backend-bytes", String(QUOTA_BYTES)];
  await using cluster = await QuorateCluster.start({ members, eventSubjects: "off", flags });
  const bench = new Growth(cluster, { valueBytes, callers, seconds });
  const found: Size[] = [];
  for (const [at, keys] of sizes.entries()) found.push(await bench.measure(sizes[at - 1] ?? 0, keys));
  console.log(table(found));
  if (values.out !== undefined) report(values.out, found, { valueBytes, callers });
}

class Growth {
  constructor(
    private readonly cluster: QuorateCluster,
    private readonly options: {
      readonly valueBytes: number;
      readonly callers: number;
      readonly seconds: number;
    },
  ) {}

  async measure(before: number, keys: number): Promise<Size> {
    const { seconds, callers } = this.options;
    progress(`${keys} keys: filling`);
    await this.#load({
      operation: "fill",
      callers: FILL_CALLERS,
      seconds: 0,
      keyFrom: before,
      keyCount: keys - before,
    });
    const puts = await this.#load({ operation: "put", callers, seconds, keyCount: keys });
    progress(`${keys} keys: ${rateOf(puts)}; compacting`);
    const client = new EtcdClient({ address: this.cluster.address() });
    try {
      const { header } = await client.status();
      const compacted = client.compact({ revision: header?.revision ?? 0 });
      const putsWhileCompacting = await this.#load({ operation: "put", callers, seconds, keyCount: keys });
      await compacted;
      progress(`${keys} keys: ${rateOf(putsWhileCompacting)} meanwhile; restarting a member`);
      const restartMs = await this.#restart(client);
      const nodes = this.cluster.processes.filter(({ service }) => service === "raft-node");
      const residentMib = Math.max(
        ...nodes.map(({ pid }) => processUsage(pid === undefined ? [] : [pid]).residentMib),
      );
      const { dbSize, dbSizeOnDisk } = await client.status();
      const databaseMib = (Number(dbSizeOnDisk) || Number(dbSize)) / 1024 / 1024;
      return { keys, puts, putsWhileCompacting, restartMs, residentMib, databaseMib };
    } finally {
      client.close();
    }
  }

  async #restart(client: EtcdClient): Promise<number> {
    const leader = BigInt((await client.status()).leader.toString()).toString(16);
    const nodes = this.cluster.processes.filter(({ service }) => service === "raft-node");
    const { name } = nodes.find(({ memberId }) => memberId !== leader) ?? nodes[0]!;
    const linesBefore = this.#servingLines(name);
    await this.cluster.tell("kill", name);
    const startedAt = performance.now();
    await this.cluster.tell("start", name);
    await eventually(
      `${name} to be up`,
      { withinMs: CATCH_UP_WITHIN_MS },
      () => this.#servingLines(name) > linesBefore,
    );
    return performance.now() - startedAt;
  }

  /** Counts in a member's log how often it found a leader, or became it. */
  #servingLines(name: string): number {
    return this.cluster.logOf(name).split(/"role":"(?:follower|leader)"/).length;
  }

  async #load(
    options: Pick<LoadOptions, "operation" | "callers" | "seconds" | "keyCount" | "keyFrom">,
  ): Promise<LoadResult> {
    const { brokerUrl, name } = this.cluster;
    const target = { door: "native", brokerUrl, cluster: name } as const;
    return await generateLoad({
      warmUpSeconds: 1,
      seed: 1,
      valueBytes: this.options.valueBytes,
      target,
      ...options,
    });
  }
}

function isAscending(sizes: readonly number[]): boolean {
  return sizes.every((size, at) => at === 0 || size > sizes[at - 1]!);
}

function rateOf({ callsPerSecond, latency }: LoadResult): string {
  return `${Math.round(callsPerSecond)} puts/s, p99 ${latency.p99.toFixed(1)} ms`;
}

function table(sizes: readonly Size[]): string {
  const head = [
    "keys",
    "puts/s",
    "p50 ms",
    "p99 ms",
    "longest ms",
    "compacting: puts/s",
    "p99 ms",
    "longest ms",
    "restart ms",
    "node MiB",
    "database MiB",
  ];
  const rows = sizes.map(({ keys, puts, putsWhileCompacting, restartMs, residentMib, databaseMib }) => [
    keys.toLocaleString("en-US"),
    `${Math.round(puts.callsPerSecond)}`,
    puts.latency.p50.toFixed(1),
    puts.latency.p99.toFixed(1),
    puts.latency.max.toFixed(1),
    `${Math.round(putsWhileCompacting.callsPerSecond)}`,
    putsWhileCompacting.latency.p99.toFixed(1),
    putsWhileCompacting.latency.max.toFixed(1),
    `${Math.round(restartMs)}`,
    `${Math.round(residentMib)}`,
    `${Math.round(databaseMib)}`,
  ]);
  return textTable(head, rows, []);
}

function report(
  folder: string,
  sizes: readonly Size[],
  { valueBytes, callers }: { readonly valueBytes: number; readonly callers: number },
): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "growth.json"), `${JSON.stringify({ valueBytes, callers, sizes }, null, 2)}\n`);
  const latencies = (of: (size: Size) => LoadResult) =>
    sizes.map((size) => ({
      name: `${size.keys.toLocaleString("en-US")} keys`,
      value: of(size).latency.p99,
      note: `p99 ${of(size).latency.p99.toFixed(1)} ms at ${Math.round(of(size).callsPerSecond)} puts/s`,
    }));
  const chart = barChart("puts as the store grows", `${callers} callers, values of ${valueBytes} bytes`, [
    { title: "by themselves", bars: latencies(({ puts }) => puts) },
    { title: "while it is compacted", bars: latencies(({ putsWhileCompacting }) => putsWhileCompacting) },
  ]);
  writeFileSync(join(folder, "growth.svg"), chart);
}

function progress(text: string): void {
  process.stderr.write(`${text}\n`);
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
