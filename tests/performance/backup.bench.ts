import { spawn, type ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { CapturedOutput, killAndWait, run } from "../harness/child-process";
import { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { forgetPeakMemory, peakMemoryMib } from "../harness/process-memory";
import { QuorateCluster } from "../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";
import { percentile } from "./load";
import { textTable } from "./text-table";

const usage = `Measures a full backup and its effect on writes.

  --keys N                 (200000)
  --value-bytes N          (1024)
  --puts-per-second N      puts that run all the time (1000)
  --seconds N              time without a backup before each one, for comparison (15)
  --bytes-per-second N,…   read limits of the agent, with one backup each (the agent's default)`;

const FILL_CALLERS = 8;
const FILL_KEYS_MAX = 128;
const FILL_BYTES = 256 * 1024;
const UP_WITHIN_MS = 20_000;
/** Puts that may be pending, so that a slow cluster doesn't fill this process's memory. */
const OPEN_PUTS_MAX = 2000;
const DONE_WITHIN_MS = 3_600_000;

interface Settings {
  readonly keys: number;
  readonly valueBytes: number;
  readonly rate: number;
  readonly seconds: number;
  /** The rate limit of each backup. `undefined` means the agent's default. */
  readonly limits: readonly (number | undefined)[];
}

/** @throws {TypeError} An option is invalid. */
function settings(): Settings {
  const { values } = parseArgs({
    options: {
      keys: { type: "string", default: "200000" },
      "value-bytes": { type: "string", default: "1024" },
      "puts-per-second": { type: "string", default: "1000" },
      seconds: { type: "string", default: "15" },
      "bytes-per-second": { type: "string" },
    },
  });
  const positive = (text: string): number => {
    if (Number(text) > 0) return Number(text);
    throw new TypeError("All numbers must be above 0.");
  };
  return {
    keys: positive(values.keys),
    valueBytes: positive(values["value-bytes"]),
    rate: positive(values["puts-per-second"]),
    seconds: positive(values.seconds),
    limits: values["bytes-per-second"]?.split(",").map(positive) ?? [undefined],
  };
}

async function main(): Promise<void> {
  const settled = settings();
  const { keys, valueBytes, rate } = settled;
  await using folder = await temporaryFolder("backup-bench");
  const store = join(folder.path, "store");
  const report = new Report(keys * valueBytes);
  // Filling one member takes a third of the time, and restoring its backup to three members is measured too.
  progress(`filling ${keys} keys`);
  {
    await using alone = await QuorateCluster.start({ members: 1, eventSubjects: "off" });
    await fill(alone, keys, valueBytes);
    await using agent = await Agent.start(alone, store, undefined);
    progress("backing up while nobody writes");
    report.add("default", "alone", [], await backUp(alone, agent));
  }
  progress("restoring three members");
  const place = await temporaryFolder("backup-bench");
  const startedAt = performance.now();
  const restored = ["--cluster-of", "dev", "--layout", "dev", "--data-dir", join(place.path, "data")];
  await quorate("restore", "--from", store, ...restored);
  const restoreSeconds = (performance.now() - startedAt) / 1000;
  progress(`restored in ${restoreSeconds.toFixed(0)} s`);
  await rm(store, { recursive: true });
  await using cluster = await QuorateCluster.start({
    members: 3,
    eventSubjects: "off",
    folder: place,
    keepData: true,
  });
  await whileWriting(cluster, store, settled, report);
  console.log(
    `${keys} keys of ${valueBytes} bytes, ${rate} puts/s; three members restored in ${restoreSeconds.toFixed(0)} s\n\n${report.text}`,
  );
}

/** Makes a backup with each limit, and measures puts before and during it. */
async function whileWriting(
  cluster: QuorateCluster,
  store: string,
  { keys, valueBytes, rate, seconds, limits }: Settings,
  report: Report,
): Promise<void> {
  await using writer = new PacedWriter(cluster.address(), { rate, keys, valueBytes });
  for (const limit of limits) {
    await using agent = await Agent.start(cluster, store, limit);
    const name = limit === undefined ? "default" : `${(limit / 2 ** 20).toFixed(0)} MiB/s`;
    writer.take();
    progress(`${rate} puts/s for ${seconds} s`);
    await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
    report.add(name, "before", writer.take());
    progress(`backing up meanwhile: ${name}`);
    const backup = await backUp(cluster, agent);
    report.add(name, "during", writer.take(), backup);
  }
}

/** Makes one row for each period. */
class Report {
  readonly #rows: string[][] = [];

  constructor(private readonly valueBytes: number) {}

  add(limit: string, when: string, puts: readonly string[], backup?: MeasuredBackup): void {
    const row = [limit, when, ...(puts.length === 0 ? Array<string>(PUT_TITLES.length).fill("") : puts)];
    if (backup !== undefined) {
      const { tookSeconds, agentMib, membersMib } = backup;
      const rate = this.valueBytes / 2 ** 20 / tookSeconds;
      row.push(tookSeconds.toFixed(0), rate.toFixed(1), `${agentMib}`, membersMib.join(", "));
    }
    this.#rows.push(row);
    progress(row.join("  "));
  }

  get text(): string {
    const titles = ["limit", "puts", ...PUT_TITLES, "backup s", "MiB/s", "agent MiB", "members MiB"];
    return textTable(titles, this.#rows, ["limit", "puts", "members MiB"]);
  }
}

const PUT_TITLES = ["answered", "failed", "not begun", "p50 ms", "p99 ms", "max ms"];

interface MeasuredBackup {
  readonly tookSeconds: number;
  /** The agent's highest memory use during the backup. */
  readonly agentMib: number;
  readonly membersMib: readonly number[];
}

async function backUp(cluster: QuorateCluster, agent: Agent): Promise<MeasuredBackup> {
  const members = cluster.processes
    .filter(({ service }) => service === "raft-node")
    .map(({ pid }) => pid ?? 0);
  for (const pid of [agent.pid, ...members]) forgetPeakMemory(pid);
  const startedAt = performance.now();
  await quorate("backup", "now", "--full", "--nats-url", cluster.brokerUrl, "--cluster", cluster.name);
  const tookSeconds = (performance.now() - startedAt) / 1000;
  const peak = (pid: number): number => Math.round(peakMemoryMib(pid));
  return { tookSeconds, agentMib: peak(agent.pid), membersMib: members.map(peak) };
}

/** A real backup agent without scheduled backups. */
class Agent implements AsyncDisposable {
  private constructor(private readonly child: ChildProcess) {}

  /** @param limit Bytes per second. Default: the agent's. */
  static async start(cluster: QuorateCluster, store: string, limit: number | undefined): Promise<Agent> {
    const child = spawn(
      nodeExecutable,
      [
        ...[serviceMain("backup-agent"), "--name", "bench", "--cluster", cluster.name],
        ...[...cluster.serviceFlags, "--target", store, "--verify-schedule", "off"],
        ...["--full-schedule", "off", "--incremental-schedule", "off"],
        ...(limit === undefined ? [] : ["--bytes-per-second", `${limit}`]),
      ],
      { stdio: ["ignore", "pipe", "pipe"] },
    );
    const output = new CapturedOutput(child);
    const agent = new Agent(child);
    const flags = ["--nats-url", cluster.brokerUrl, "--cluster", cluster.name];
    await eventually("the agent to be up", { withinMs: UP_WITHIN_MS }, async () => {
      if (child.exitCode !== null) throw new Error(`The agent ended\n${output.stdout}${output.stderr}`);
      const status = [serviceMain("quorate"), "backup", "status", ...flags];
      return (await run(nodeExecutable, status, { timeoutMs: UP_WITHIN_MS })).exitCode === 0;
    });
    return agent;
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await killAndWait(this.child);
  }
}

/** Starts puts at a fixed rate, without waiting for earlier ones. */
class PacedWriter implements AsyncDisposable {
  readonly #client: EtcdClient;
  readonly #timer: NodeJS.Timeout;
  readonly #startedAt = performance.now();
  #begun = 0;
  #latencies: number[] = [];
  #failed = 0;
  /** Puts that were skipped because too many were pending. */
  #skipped = 0;
  readonly #open = new Set<Promise<void>>();

  constructor(
    address: string,
    private readonly options: { readonly rate: number; readonly keys: number; readonly valueBytes: number },
  ) {
    this.#client = new EtcdClient({ address });
    this.#timer = setInterval(() => this.#catchUp(), 5);
  }

  /** Returns the results of the puts answered since the last call. */
  take(): readonly string[] {
    const sorted = Float64Array.from(this.#latencies).sort();
    const latencies = [0.5, 0.99, 1].map((share) => percentile(sorted, share).toFixed(1));
    const row = [`${sorted.length}`, `${this.#failed}`, `${this.#skipped}`, ...latencies];
    this.#latencies = [];
    this.#failed = 0;
    this.#skipped = 0;
    return row;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#open);
    this.#client.close();
  }

  #catchUp(): void {
    const due = ((performance.now() - this.#startedAt) / 1000) * this.options.rate;
    for (; this.#begun < due; this.#begun += 1) {
      if (this.#open.size >= OPEN_PUTS_MAX) {
        this.#skipped += 1;
        continue;
      }
      const put = this.#put(this.#begun).finally(() => this.#open.delete(put));
      this.#open.add(put);
    }
  }

  async #put(number: number): Promise<void> {
    const { keys, valueBytes } = this.options;
    const calledAt = performance.now();
    try {
      await this.#client.put({ key: keyOf((number * 7919) % keys), value: someValue(valueBytes) });
      this.#latencies.push(performance.now() - calledAt);
    } catch {
      this.#failed += 1;
    }
  }
}

/** Fills the store with transactions of many keys. Single puts of a million keys would take longer than the measurements. */
async function fill(cluster: QuorateCluster, keys: number, valueBytes: number): Promise<void> {
  const client = new EtcdClient({ address: cluster.address() });
  const count = Math.max(1, Math.min(FILL_KEYS_MAX, Math.floor(FILL_BYTES / valueBytes)));
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < keys) {
      const from = next;
      next += count;
      const numbers = Array.from({ length: Math.min(count, keys - from) }, (_, at) => from + at);
      await client.txn({
        success: numbers.map((number) => ({
          requestPut: { key: keyOf(number), value: someValue(valueBytes) },
        })),
      });
    }
  };
  try {
    await Promise.all(Array.from({ length: FILL_CALLERS }, caller));
  } finally {
    client.close();
  }
}

function keyOf(number: number): Buffer {
  return Buffer.from(`bench/${`${number}`.padStart(8, "0")}`);
}

/** Makes a value that compresses to half its size, like typical data. */
function someValue(bytes: number): Buffer {
  return Buffer.from(randomBytes(Math.ceil(bytes / 2)).toString("hex")).subarray(0, bytes);
}

async function quorate(...args: readonly string[]): Promise<void> {
  const { exitCode, stdout, stderr } = await run(nodeExecutable, [serviceMain("quorate"), ...args], {
    timeoutMs: DONE_WITHIN_MS,
  });
  if (exitCode !== 0) throw new Error(`quorate ${args.join(" ")} failed (${exitCode})\n${stdout}${stderr}`);
}

function progress(text: string): void {
  process.stderr.write(`${text}\n`);
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
