import { type Clock, seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import { Subjects } from "@quorate/wire";
import { QuorateClient } from "../src/quorate-client";
import { MemoryCluster } from "./memory-cluster";

/** A cluster in memory with any number of clients, in virtual time. */
export class RecipeBench {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly cluster = new MemoryCluster({
    transport: this.network.connect("cluster"),
    subjects: new Subjects(parseClusterName("test")),
    clock: this.time,
  });
  #ids = 100n;

  /** @param promiseTurns The steps of a chain of promises that run in each millisecond. */
  constructor(private readonly promiseTurns = 10) {}

  client(
    name: string,
    options: {
      readonly clock?: Clock;
      readonly timeoutMs?: number;
      readonly randomId?: () => bigint;
      readonly traceparent?: () => string | undefined;
    } = {},
  ): QuorateClient {
    return new QuorateClient(
      { cluster: "test", timeoutMs: options.timeoutMs ?? 1000, traceparent: options.traceparent },
      {
        transport: this.network.connect(name),
        clock: options.clock ?? this.time,
        scheduler: this.time,
        randomId: options.randomId ?? (() => (this.#ids += 1n)),
      },
    );
  }

  /** Lets time pass until the promise has settled. */
  async settled<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    promise.then(done, done);
    for (let turn = 0; turn < 60_000 && !isDone; turn += 1) {
      await flushMicrotasks(this.promiseTurns);
      if (!isDone) this.time.advance(1);
    }
    if (!isDone) throw new Error("It has not settled within a minute");
    return promise;
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 1) {
      await flushMicrotasks(this.promiseTurns);
      this.time.advance(1);
    }
  }
}

/** Lets chains of promises run until they wait for a timer. */
async function flushMicrotasks(turns: number): Promise<void> {
  for (let turn = 0; turn < turns; turn += 1) await Promise.resolve();
}
