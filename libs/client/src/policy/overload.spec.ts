import { PolicyBench } from "../../testing/policy-bench";
import type { QuorateClient } from "../quorate-client";
import type { Queue } from "../queue/queue";
import type { QuorateError } from "../errors";

/** One call takes 2 ms, so the member serves 500 a second. */
function slowBench(options?: { readonly pendingCallsMax?: number }) {
  const bench = new PolicyBench(1, options);
  bench.members[0].callMs = 2;
  return bench;
}

const increment = (client: QuorateClient, key: string, timeoutMs?: number) =>
  client.transact(async (tx) => tx.put(key, `${Number((await tx.get(key))?.text ?? 0) + 1}`), { timeoutMs });

const queues = new WeakMap<QuorateClient, Queue>();
const queueOf = (client: QuorateClient) =>
  queues.get(client) ?? queues.set(client, client.queue("mails")).get(client)!;

describe("a client that offers more than the cluster takes", () => {
  it("begins no further adds while those that share transactions are under way", async () => {
    const bench = new PolicyBench();
    bench.members[0].callMs = 40;
    let added = 0;
    for (let job = 0; job < 10_000; job += 1)
      queueOf(bench.client)
        .add("mail")
        .then(
          () => (added += 1),
          () => undefined,
        );
    await bench.pass(3000);
    expect(added).toBeGreaterThan(2000);
    // 1,024 places, with 63 adds in a transaction.
    expect(bench.members[0].callsInFlightMax).toBeLessThanOrEqual(20);
  });

  it.each([
    [
      "puts",
      500,
      (client: QuorateClient, at: number) => client.put(`k${at % 100}`, "v", { timeoutMs: 2000 }),
    ],
    ["transactions", 250, (client: QuorateClient, at: number) => increment(client, `k${at}`, 2000)],
    [
      "jobs",
      100,
      (client: QuorateClient, at: number) => queueOf(client).add("mail", { id: `${at}`, timeoutMs: 3000 }),
    ],
  ])("still gets most of its capacity for %s, and fails the rest as definite", async (_, capacity, call) => {
    const bench = slowBench();
    let [made, succeeded, unknown] = [0, 0, 0];
    const offer = (): void => {
      for (let more = 0; more < capacity / 25; more += 1)
        call(bench.client, (made += 1)).then(
          () => (succeeded += 1),
          ({ outcome }: QuorateError) => (unknown += Number(outcome === "unknown")),
        );
    };
    await bench.pass(8000, offer);
    succeeded = unknown = 0;

    await bench.pass(2000, offer);

    expect(succeeded / 2).toBeGreaterThan(0.8 * capacity);
    expect(unknown).toBe(0);
  });

  it("finishes a burst of transactions with hardly any repeated call, while a lease and plain writes go on", async () => {
    const bench = slowBench();
    const lease = await bench.settled(bench.client.lease(3));
    const burst = Promise.all(Array.from({ length: 2500 }, (_, at) => increment(bench.client, `k${at}`)));
    await bench.pass(3000);

    await bench.settled(bench.client.put("beside", "v"));
    await bench.settled(burst);

    expect(bench.members[0].calls).toBeLessThan(2 * 2500 * 1.02);
    expect(lease.lost.aborted).toBe(false);
  });

  it("renews its leases although no further call is accepted", async () => {
    const bench = slowBench({ pendingCallsMax: 10 });
    const lease = await bench.settled(bench.client.lease(3));
    bench.members[0].callMs = 1000;
    for (let at = 0; at < 10; at += 1)
      bench.client.put("k", "v", { timeoutMs: 20_000 }).catch(() => undefined);

    await bench.pass(8000);

    expect(lease.lost.aborted).toBe(false);
  });

  it("lets transactions wait for each other in any number", async () => {
    const bench = new PolicyBench();
    let begun = 0;
    const { promise: allBegun, resolve } = Promise.withResolvers<void>();
    const run = (): Promise<void> => ((begun += 1) === 3000 && resolve(), allBegun);

    await bench.settled(Promise.all(Array.from({ length: 3000 }, () => bench.client.transact(run))));

    expect(bench.time.now()).toBeLessThan(1000);
  });
});

it("takes a job although each call to the cluster takes longer than a lost one", async () => {
  const bench = new PolicyBench();
  const queue = bench.client.queue("jobs", { ttlSeconds: 30 });
  await bench.settled(queue.add("one"));
  bench.members[0].network.faults.setEverywhere({ delayMs: { min: 650, max: 650 } });

  expect((await bench.settled(queue.take())).text).toBe("one");
});

describe("a cluster that pauses", () => {
  it("gets hardly any more calls from transactions", async () => {
    const bench = new PolicyBench();
    await bench.settled(increment(bench.client, "first"));
    bench.members[0].state = "stalled";
    bench.time.setTimer(4000, () => bench.members[0].recover());

    await bench.settled(
      Promise.all(Array.from({ length: 200 }, (_, at) => increment(bench.client, `k${at}`))),
    );

    expect(bench.members[0].calls).toBeLessThan(2 * 200 + 15);
  });

  it("is told from one that has lost a message: all its transactions are repeated soon", async () => {
    const bench = new PolicyBench();
    await bench.settled(increment(bench.client, "first"));
    bench.cluster.unanswered = 1;

    await bench.settled(
      Promise.all(Array.from({ length: 200 }, (_, at) => increment(bench.client, `k${at}`))),
    );

    expect(bench.time.now()).toBeLessThan(2000);
  });
});
