// Offers a member more calls than it can take, and measures the useful throughput and the client's memory.
import { spawn } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { QuorateClient, type QuorateError } from "@quorate/client";

import { MemberCluster } from "../harness/member-cluster";

type Call = (number: number) => Promise<unknown>;

const VALUE = "v".repeat(256);
const timeoutMs = 5000;
/** Longer than a timeout, so that the calls which wait have reached their steady number. */
const WARM_UP_MS = 8000;
const MEASURE_MS = 12_000;
const CALLERS = 500;
const PERIOD_MS = 50;

const OPERATIONS: Readonly<Record<string, (client: QuorateClient, name: string) => Call>> = {
  puts: (client) => (number) => client.put(`puts/${number % 10_000}`, VALUE, { timeoutMs }),
  transactions: (client) => (number) => {
    const key = `counters/${number % 100_000}`;
    return client.transact(async (tx) => tx.put(key, `${Number((await tx.get(key))?.text ?? 0) + 1}`), {
      timeoutMs,
    });
  },
  jobs: (client, name) => {
    const queue = client.queue(name);
    return (number) => queue.add(VALUE, { id: `user-${number}`, timeoutMs });
  },
};

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

function heapBytes(): number {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

class Counts {
  made = 0;
  succeeded = 0;
  failed = 0;
  unknown = 0;

  get waiting(): number {
    return this.made - this.succeeded - this.failed;
  }

  make(call: Call): Promise<unknown> {
    return call((this.made += 1)).then(
      () => (this.succeeded += 1),
      ({ outcome }: QuorateError) => {
        this.failed += 1;
        if (outcome === "unknown") this.unknown += 1;
      },
    );
  }

  /** Returns the calls per second that are made and that succeed, after the warm-up. */
  async rates(): Promise<{ readonly made: number; readonly succeeded: number }> {
    await pause(WARM_UP_MS);
    const [made, succeeded, from] = [this.made, this.succeeded, performance.now()];
    await pause(MEASURE_MS);
    const seconds = (performance.now() - from) / 1000;
    return { made: (this.made - made) / seconds, succeeded: (this.succeeded - succeeded) / seconds };
  }
}

/** Returns the calls per second of callers that wait for each answer. */
async function capacityFor(call: Call): Promise<number> {
  const counts = new Counts();
  let isOver = false;
  const callers = Array.from({ length: CALLERS }, async () => {
    while (!isOver) await counts.make(call);
  });
  const { succeeded } = await counts.rates();
  isOver = true;
  await Promise.all(callers);
  return succeeded;
}

interface Figures {
  readonly made: number;
  readonly succeeded: number;
  readonly unknown: number;
  readonly waiting: number;
  readonly loadedBytes: number;
  readonly keptBytes: number;
}

async function offer(call: Call, perSecond: number): Promise<Figures> {
  const counts = new Counts();
  const bytesBefore = heapBytes();
  let last = performance.now();
  let owed = 0;
  const timer = setInterval(() => {
    const now = performance.now();
    // A generator that falls behind doesn't catch up in one burst. The table shows what it has really offered.
    owed += (Math.min(now - last, 100) * perSecond) / 1000;
    last = now;
    for (; owed >= 1; owed -= 1) void counts.make(call);
  }, 5);
  const rates = await counts.rates();
  clearInterval(timer);
  const [waiting, loadedBytes] = [counts.waiting, heapBytes() - bytesBefore];
  while (counts.waiting > 0) await pause(100);
  return { ...rates, unknown: counts.unknown, waiting, loadedBytes, keptBytes: heapBytes() - bytesBefore };
}

/** Stops and continues a process from outside, because this one may be busy. */
function throttle(pid: number, percent: number): Disposable {
  const [runS, stopS] = [percent, 100 - percent].map((share) => (share * PERIOD_MS) / 100_000);
  const script = `trap 'kill -CONT ${pid}' EXIT; while kill -STOP ${pid}; do read -t ${stopS}; kill -CONT ${pid}; read -t ${runS}; done`;
  const child =
    percent < 100 ? spawn("bash", ["-c", script], { stdio: ["pipe", "ignore", "ignore"] }) : undefined;
  return { [Symbol.dispose]: () => void child?.kill() };
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { "member-percent": { type: "string", default: "10" }, only: { type: "string" } },
  });
  await using cluster = await MemberCluster.plan({ members: 1 });
  cluster.startFounders();
  const member = await cluster.leader();
  const connect = (): Promise<QuorateClient> =>
    QuorateClient.connect({ servers: cluster.planOf(member).natsUrl, cluster: cluster.name });
  const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(1);
  console.log(
    "| calls | load | offered per s | succeeded per s | of the peak | unknown outcomes | waiting | KiB for each | MiB left afterwards |",
  );
  console.log(`|${" --- |".repeat(9)}`);
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    if ((values.only ?? name) !== name) continue;
    await using first = await connect();
    await capacityFor(operation(first, `${name}-warm-up`));
    using _ = throttle(cluster.pidOf(member)!, Number(values["member-percent"]));
    const capacity = await capacityFor(operation(first, name));
    const rows: [number, Figures][] = [];
    for (const times of [1, 2, 10]) {
      await using client = await connect();
      rows.push([times, await offer(operation(client, `${name}-${times}`), times * capacity)]);
    }
    const peak = Math.max(capacity, ...rows.map(([, { succeeded }]) => succeeded));
    for (const [times, { made, succeeded, unknown, waiting, loadedBytes, keptBytes }] of rows) {
      const eachKib = waiting < 1000 ? "" : (loadedBytes / waiting / 1024).toFixed(1);
      const share = `${Math.round((100 * succeeded) / peak)} %`;
      const cells = [
        name,
        `${times} ×`,
        Math.round(made),
        Math.round(succeeded),
        share,
        unknown,
        waiting,
        eachKib,
        mib(keptBytes),
      ];
      console.log(`| ${cells.join(" | ")} |`);
    }
  }
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
