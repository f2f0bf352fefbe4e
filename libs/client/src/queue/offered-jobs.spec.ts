import { hasOfferRequest } from "@quorate/protocol";
import { RecipeBench } from "../../testing/recipe-bench";
import type { QuorateClient } from "../quorate-client";
import type { Job } from "./job";
import type { QueueOptions } from "./queue";

function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

/** Messages take 1 ms, and promises take no time. The payload of a job is its place in the queue. */
class OffersBench extends RecipeBench {
  /** The numbers of the jobs, in the order in which their handlers began. */
  readonly handled: number[] = [];
  takes = 0;
  /** Called when a request for offers arrives. */
  onAsked: (() => void) | undefined;

  constructor() {
    super(200);
    this.network.faults.setEverywhere({ delayMs: { min: 1, max: 1 } });
    this.cluster.beforeBatch = (calls) => {
      for (const { bytes } of calls) {
        if (hasOfferRequest(bytes)) this.onAsked?.();
        if (/q\/ready\/0.*q\/taken\/0/s.test(Buffer.from(bytes).toString())) this.takes += 1;
      }
    };
  }

  async add(count: number, client = this.client("producer"), padding = 0): Promise<void> {
    const queue = client.queue("q");
    await this.settled(Promise.all(times(count, (at) => queue.add(`${at}`.padEnd(padding)))));
  }

  /** Lets each client work until so many handlers have begun. */
  async work(
    clients: QuorateClient[],
    concurrency: number,
    jobs: number,
    options: QueueOptions = {},
  ): Promise<void> {
    const stop = new AbortController();
    const handler = ({ text }: Job): void => void (this.handled.push(Number(text)) === jobs && stop.abort());
    const working = clients.map((client) =>
      client.queue("q", options).work(handler, { concurrency, signal: stop.signal }),
    );
    await this.settled(Promise.all(working));
  }

  clients(count: number): QuorateClient[] {
    return times(count, (at) => this.client(`worker${at}`));
  }
}

describe("workers that are offered jobs", () => {
  it.each([{}, { skipAhead: true }])(
    "take each job at the first attempt, and in order, with %j",
    async (options) => {
      const bench = new OffersBench();
      await bench.add(500);
      await bench.work(bench.clients(10), 5, 500, options);
      expect([bench.takes, bench.handled]).toEqual([500, times(500, (at) => at)]);
    },
  );

  it("get only the jobs of their namespace", async () => {
    const bench = new OffersBench();
    await bench.add(60, bench.client("shop").namespace("shop/"));
    await bench.add(60);
    await bench.work(
      bench.clients(3).map((client) => client.namespace("shop/")),
      2,
      60,
    );
    const left = bench.cluster.keys.filter((key) => key.includes("q/jobs/"));
    expect([bench.takes, left.length, left.some((key) => key.startsWith("shop/"))]).toEqual([60, 60, false]);
  });

  it("keep the order if a round has room for fewer jobs than were offered", async () => {
    const bench = new OffersBench();
    await bench.add(40, undefined, 300_000);
    await bench.work(bench.clients(1), 12, 40);
    expect(bench.handled).toEqual(times(40, (at) => at));
  });

  it("leave their offers to the next worker when they are stopped", async () => {
    const bench = new OffersBench();
    await bench.add(30);
    const stop = new AbortController();
    bench.onAsked = () => stop.abort();
    await bench.settled(
      bench.client("stopped").queue("q").work(jest.fn(), { concurrency: 2, signal: stop.signal }),
    );
    await bench.work(bench.clients(1), 2, 30);
    expect(bench.handled).toEqual(times(30, (at) => at));
  });

  it("get the offers of a dead worker after two seconds, and don't try to take them before", async () => {
    const bench = new OffersBench();
    await bench.add(30);
    bench.onAsked = () => bench.network.crash("dying");
    void bench.client("dying").queue("q").work(jest.fn(), { concurrency: 2 });
    await bench.pass(20);
    bench.onAsked = undefined;
    await bench.work(bench.clients(1), 2, 30);
    expect([bench.handled, bench.takes]).toEqual([[...times(28, (at) => at + 2), 0, 1], 30]);
    expect(Math.floor(bench.time.now() / 100)).toBe(20);
  });

  it("look for abandoned jobs twice a second, although they have a backlog", async () => {
    const bench = new OffersBench();
    await bench.add(40);
    const other = bench.client("other");
    await bench.settled(other.queue("q").take());
    const claim = bench.cluster.keys.find((key) => key.startsWith("q/taken/"))!;
    const stop = new AbortController();
    const handler = async ({ text }: Job): Promise<void> => {
      bench.handled.push(Number(text));
      if (text === "0") return stop.abort();
      if (text === "1") await other.delete(claim); // as the end of its lease does
      await new Promise<void>((resolve) => bench.time.setTimer(200, resolve));
    };
    await bench.settled(bench.client("worker").queue("q").work(handler, { signal: stop.signal }));
    expect(bench.handled).toEqual([1, 2, 3, 0]);
  });

  it("finish each job once at a cluster that makes no offers", async () => {
    const bench = new OffersBench();
    bench.cluster.offersJobs = false;
    await bench.add(60);
    await bench.work(bench.clients(3), 2, 60);
    expect(bench.handled).toEqual(times(60, (at) => at));
    expect(bench.takes).toBeGreaterThan(60);
  });

  it("ask for offers in `take` once they have met a rival", async () => {
    const bench = new OffersBench();
    await bench.add(40);
    const takeTen = async (client: QuorateClient): Promise<void> => {
      const queue = client.queue("q");
      for (let job = 0; job < 10; job += 1) await queue.take();
    };
    await bench.settled(Promise.all(bench.clients(4).map(takeTen)));
    expect(bench.takes).toBeLessThan(50);
  });
});
