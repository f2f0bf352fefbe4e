import { parseClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { MemoryCluster } from "../../testing/memory-cluster";
import { RecipeBench } from "../../testing/recipe-bench";
import type { Job } from "./job";

const LINK_MS = 10;

describe("a lone job", () => {
  let bench: RecipeBench;

  beforeEach(() => {
    bench = new RecipeBench(200);
    bench.network.faults.setEverywhere({ delayMs: { min: LINK_MS, max: LINK_MS } });
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);

  async function passSeconds(seconds: number): Promise<void> {
    for (let passed = 0; passed < seconds * 10; passed += 1) {
      await bench.pass(2);
      bench.time.advance(98);
    }
    await bench.pass(100);
  }

  it.each([0.2, 22, 61, 300])("needs two commits and one event after %d s of idleness", async (seconds) => {
    const queue = bench.client("producer").queue("q");
    let handle: (job: Job) => void = () => undefined;
    void bench
      .client("worker")
      .queue("q")
      .work((job) => handle(job));
    await done(queue.add("first"));
    await passSeconds(seconds);
    const [from, { batches }, leases] = [bench.time.now(), bench.cluster, bench.cluster.leases];
    const begun = new Promise<number[]>((resolve) => {
      handle = () =>
        resolve([Math.round((bench.time.now() - from) / LINK_MS), bench.cluster.batches - batches]);
    });
    void queue.add("lone");
    // The add goes out, the event comes back, and the take goes out and comes back.
    expect(await done(begun)).toEqual([4, 2]);
    await bench.pass(100);
    expect(leases).toEqual(expect.arrayContaining(bench.cluster.leases));
  });

  it("keeps the watch of its worker open", async () => {
    const [queue, worker] = [bench.client("producer").queue("q"), bench.client("worker")];
    const watch = jest.spyOn(Object.getPrototypeOf(worker), "watch");
    const handler = jest.fn();
    void worker.queue("q").work(handler);
    for (let job = 0; job < 5; job += 1) {
      await passSeconds(1);
      await done(queue.add("lone"));
    }
    await bench.pass(100);
    expect([handler.mock.calls.length, watch.mock.calls.length]).toEqual([5, 1]);
    watch.mockRestore();
  });

  it("costs an idle producer nothing after ten minutes", async () => {
    await done(bench.client("producer").queue("q").add("lone"));
    await passSeconds(700);
    expect([bench.cluster.leases, bench.cluster.keys.filter((key) => !key.startsWith("q/"))]).toEqual([
      [],
      [],
    ]);
  });

  it.each(["waiting", "dead"])(
    "stands behind a %s job that another producer has added since",
    async (state) => {
      const [one, other] = [
        bench.client("one").queue("q"),
        bench.client("other").queue("q", { onDead() {} }),
      ];
      await done(one.add("0"));
      await done((await done(other.take())).finish());
      const id = await done(other.add("1"));
      if (state === "dead") await done((await done(other.take())).giveUp());
      await done(one.add("2"));
      await done(other.retry(id));
      for (const text of ["1", "2"]) expect((await done(other.take())).text).toBe(text);
    },
  );

  it("stays ahead of later calls that begin while its guess is on the way", async () => {
    const [one, other] = [bench.client("one").queue("q"), bench.client("other").queue("q")];
    await done(one.add("0"));
    await done(other.add("1"));
    const adds = [one.add("2")];
    for (let later = 3; later < 9; later += 1) {
      await bench.pass(7);
      adds.push(one.add(`${later}`));
    }
    await done(Promise.all(adds));
    for (let next = 0; next < 9; next += 1) expect((await done(other.take())).text).toBe(`${next}`);
  });

  it("gets no id from the future of a store that has gone back", async () => {
    const client = bench.client("producer");
    const queue = client.queue("q");
    for (let write = 0; write < 20; write += 1) await done(client.put("other", ""));
    await done(queue.add("lost"));
    await passSeconds(20);
    bench.network.crash("cluster");
    const subjects = new Subjects(parseClusterName("test"));
    void new MemoryCluster({ transport: bench.network.connect("restored"), subjects, clock: bench.time });
    const ids = [await done(queue.add("1")), await done(queue.add("2"))];
    expect(ids.toSorted()).toEqual(ids);
  });

  it("is seldom guessed wrong by producers that take turns", async () => {
    const producers = ["one", "other"].map((name) => bench.client(name).queue("q"));
    for (let job = 0; job < 200; job += 1) await done(producers[job % 2]!.add(""));
    expect(bench.cluster.batches).toBeLessThan(2 * 200 + 20);
  });
});
