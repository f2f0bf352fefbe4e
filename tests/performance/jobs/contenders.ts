// Quorate's queue and BullMQ behind one interface. Each runs on one server that syncs every write to its disk.
import { spawn } from "node:child_process";
import { QuorateClient } from "@quorate/client";
import { Queue, Worker, DelayedError } from "bullmq";
import { killAndWait } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { temporaryFolder } from "../../harness/temporary-folder";

export interface QueueSettings {
  readonly name: string;
  readonly attemptsMax: number;
}

export interface BenchJob {
  readonly text: string;
  /** Hands the job back in the way that the product's manual names. The handler must return its result. */
  readonly handBack: () => Promise<void>;
}

export interface BenchWorker {
  /** The orderly stop of the product's manual. */
  readonly stop: () => Promise<void>;
}

export interface Contender extends AsyncDisposable {
  readonly title: string;
  readonly add: (queue: QueueSettings, count: number, delayMs?: number) => Promise<void>;
  readonly work: (
    queue: QueueSettings,
    concurrency: number,
    handler: (job: BenchJob) => Promise<unknown>,
  ) => Promise<BenchWorker>;
  /** Returns a program for Node that takes one job, and kills itself. */
  readonly crashingWorker: (queue: QueueSettings) => string;
  readonly counts: (queue: QueueSettings) => Promise<{ readonly open: number; readonly dead: number }>;
  readonly signal: (signal: "SIGSTOP" | "SIGCONT") => void;
}

export const LEASE_MS = 5000;
const AT_ONCE = 250;

async function inBulk(count: number, add: (texts: readonly string[]) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += AT_ONCE)
    await add(Array.from({ length: Math.min(AT_ONCE, count - from) }, (_, at) => `${from + at}`));
}

export async function startQuorate(): Promise<Contender> {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await MemberCluster.plan({ members: 1 }));
  cluster.startFounders();
  const at = { servers: cluster.planOf(await cluster.leader()).natsUrl, cluster: cluster.name };
  const producer = stack.use(await QuorateClient.connect(at));
  const ttlSeconds = LEASE_MS / 1000;
  const owned = stack.move();
  return {
    title: "Quorate",
    add: ({ name }, count, delayMs) => {
      const queue = producer.queue(name);
      return inBulk(count, (texts) => Promise.all(texts.map((text) => queue.add(text, { delayMs }))));
    },
    work: async ({ name, attemptsMax }, concurrency, handler) => {
      const [client, stop] = [await QuorateClient.connect(at), new AbortController()];
      const working = client
        .queue(name, { ttlSeconds, attemptsMax, onDead: () => undefined })
        .work((job) => handler({ text: job.text, handBack: () => job.release() }), {
          concurrency,
          signal: stop.signal,
          onError: () => undefined,
        });
      return {
        stop: async () => {
          stop.abort();
          await working;
          await client.close();
        },
      };
    },
    crashingWorker: ({
      name,
    }) => `require("${require.resolve("@quorate/client")}").QuorateClient.connect(${JSON.stringify(at)}).then((client) =>
      client.queue("${name}", { ttlSeconds: ${ttlSeconds} }).work(() => process.kill(process.pid, "SIGKILL")));`,
    counts: async ({ name }) => {
      const { waiting, taken, dead } = await producer.queue(name).counts();
      return { open: waiting + taken, dead };
    },
    signal: (signal) => cluster.signal("m1", signal),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

export async function startBullMq(): Promise<Contender> {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await temporaryFolder("redis"));
  const [port] = await freePorts(1);
  const settings = [
    "--bind",
    "127.0.0.1",
    "--port",
    `${port}`,
    "--dir",
    folder.path,
    "--appendonly",
    "yes",
    "--appendfsync",
    "always",
  ];
  const redis = stack.adopt(
    spawn("redis-server", settings, { stdio: ["ignore", "pipe", "inherit"] }),
    killAndWait,
  );
  let log = "";
  redis.stdout.on("data", (chunk: Buffer) => (log += chunk.toString()));
  await eventually("Redis to start", { withinMs: 10_000 }, () => log.includes("Ready to accept"));
  const connection = { host: "127.0.0.1", port: port! };
  const options = { connection, lockDuration: LEASE_MS, stalledInterval: LEASE_MS };
  const withQueue = async <T>(name: string, use: (queue: Queue<string>) => Promise<T>): Promise<T> => {
    const queue = new Queue<string>(name, { connection });
    return use(queue).finally(() => queue.close());
  };
  const owned = stack.move();
  return {
    title: "BullMQ",
    add: ({ name, attemptsMax: attempts }, count, delay = 0) =>
      withQueue(name, (queue) =>
        inBulk(count, (texts) =>
          queue.addBulk(texts.map((data) => ({ name, data, opts: { attempts, delay } }))),
        ),
      ),
    work: async ({ name }, concurrency, handler) => {
      const worker = new Worker<string>(
        name,
        (job, token) =>
          handler({
            text: job.data,
            handBack: async () => {
              await job.moveToDelayed(Date.now(), token);
              throw new DelayedError();
            },
          }),
        { ...options, concurrency },
      );
      await worker.on("error", () => undefined).waitUntilReady();
      return { stop: () => worker.close() };
    },
    crashingWorker: ({ name }) =>
      `new (require("${require.resolve("bullmq")}").Worker)("${name}", async () => process.kill(process.pid, "SIGKILL"), ${JSON.stringify(options)});`,
    counts: ({ name }) =>
      withQueue(name, async (queue) => ({
        open: await queue.getJobCountByTypes("waiting", "active", "delayed"),
        dead: await queue.getFailedCount(),
      })),
    signal: (signal) => void redis.kill(signal),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
