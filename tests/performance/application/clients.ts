// What an application does with Quorate, with BullMQ and with a work queue of JetStream, behind one
// interface.
import { createRequire } from "node:module";
import { QuorateClient } from "@quorate/client";
import { Queue, Worker } from "bullmq";
import { AckPolicy, connect, RetentionPolicy, StorageType } from "nats";

import { clientFiles, clientPaths, natsTls } from "../../harness/certificate-directory";
import { JETSTREAM_LOGIN } from "../../harness/jetstream-bucket";

/** In a form that can be sent to another process. All use the certificates of this directory. */
export type Address = { readonly certificates: string; readonly queue?: string } & (
  | {
      readonly kind: "quorate";
      readonly servers: string;
      readonly cluster: string;
      readonly credentialsFile: string;
      /** The path of another build of the library. */
      readonly library?: string;
    }
  | { readonly kind: "bullmq"; readonly port: number; readonly password: string }
  | { readonly kind: "jetstream"; readonly servers: string }
);

/** Gets the number of the caller. */
type Call = (caller: number) => Promise<unknown>;
export type CallName = "add" | "put" | "transact on 100 keys" | "transact on one key";

export interface ApplicationClient {
  readonly calls: Partial<Record<CallName, Call>> & { readonly add: Call };
  /**
   * Finishes each job when `handler` has returned.
   *
   * @returns What stops the worker.
   */
  readonly work: (concurrency: number, handler: () => void) => Promise<() => Promise<unknown>>;
}

const QUEUE = "jobs";
const PAYLOAD = { text: "x".repeat(200) };

export function openClient(address: Address): Promise<ApplicationClient> {
  return address.kind === "quorate"
    ? quorate(address)
    : address.kind === "bullmq"
      ? bullMq(address)
      : jetStream(address);
}

async function quorate({
  servers,
  cluster,
  credentialsFile,
  certificates,
  library,
  queue: name = QUEUE,
}: Address & { kind: "quorate" }): Promise<ApplicationClient> {
  const loaded =
    library === undefined
      ? { QuorateClient }
      : (createRequire(library)(library) as { QuorateClient: typeof QuorateClient });
  const client = await loaded.QuorateClient.connect({
    servers,
    cluster,
    credentialsFile,
    tls: clientPaths(certificates),
  });
  const queue = client.queue(name);
  const increment = (key: string): Promise<void> =>
    client.transact(async (tx) => tx.put(key, `${Number((await tx.get(key))?.text ?? 0) + 1}`));
  return {
    calls: {
      add: () => queue.add(PAYLOAD),
      put: (caller) => client.put(`put/${caller}`, PAYLOAD.text),
      "transact on 100 keys": (caller) => increment(`own/${caller}`),
      "transact on one key": () => increment("shared"),
    },
    work: (concurrency, handler) => {
      const stop = new AbortController();
      const working = queue.work(handler, { concurrency, signal: stop.signal });
      return Promise.resolve(() => (stop.abort(), working));
    },
  };
}

async function bullMq({
  port,
  password,
  certificates,
  queue: name = QUEUE,
}: Address & { kind: "bullmq" }): Promise<ApplicationClient> {
  const connection = { host: "127.0.0.1", port, password, tls: clientFiles(certificates) };
  const queue = new Queue(name, { connection });
  await queue.waitUntilReady();
  return {
    calls: { add: () => queue.add("job", PAYLOAD, { removeOnComplete: true }) },
    work: async (concurrency, handler) => {
      const worker = new Worker(name, () => Promise.resolve(handler()), { connection, concurrency });
      await worker.waitUntilReady();
      return () => worker.close();
    },
  };
}

async function jetStream({
  servers,
  certificates,
  queue: name = QUEUE,
}: Address & { kind: "jetstream" }): Promise<ApplicationClient> {
  const connection = await connect({
    servers,
    noAsyncTraces: true,
    ...JETSTREAM_LOGIN,
    tls: natsTls(certificates),
  });
  const streams = connection.jetstream();
  const manager = await connection.jetstreamManager();
  const stream = { retention: RetentionPolicy.Workqueue, storage: StorageType.File, num_replicas: 3 };
  await manager.streams.add({ name, subjects: [name], ...stream });
  await manager.consumers.add(name, { durable_name: name, ack_policy: AckPolicy.Explicit });
  const consumer = await streams.consumers.get(name, name);
  return {
    calls: { add: () => streams.publish(name, JSON.stringify(PAYLOAD)) },
    work: async (concurrency, handler) => {
      const messages = await consumer.consume({ max_messages: concurrency });
      const running = new Set<Promise<unknown>>();
      const working = (async () => {
        for await (const message of messages) {
          handler();
          // As with the others, a job keeps its place until the server has confirmed its end.
          const finished: Promise<unknown> = message.ackAck().finally(() => running.delete(finished));
          if (running.add(finished).size >= concurrency) await Promise.race(running);
        }
        await Promise.all(running);
      })();
      return () => (messages.stop(), working);
    },
  };
}
