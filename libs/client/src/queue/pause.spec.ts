import { RecipeBench } from "../../testing/recipe-bench";
import type { Queue } from "./queue";

describe("a paused queue", () => {
  let bench: RecipeBench;
  let queue: Queue;
  let handled: string[];

  beforeEach(() => {
    bench = new RecipeBench();
    queue = bench.client("operator").queue("q");
    handled = [];
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const startWorker = (name: string): void =>
    void bench
      .client(name)
      .queue("q")
      .work((job) => handled.push(job.text));

  it("lets running jobs finish, takes new ones in, and hands none out until it is resumed", async () => {
    await done(queue.add("running"));
    const job = await done(queue.take());
    startWorker("idle");
    await bench.pass(50);
    expect([await done(queue.pause()), await done(queue.pause())]).toEqual([true, false]);
    await done(queue.add("new"));
    await done(queue.add("due", { delayMs: 20 }));
    startWorker("late");
    await done(job.finish());
    await bench.pass(1500);
    expect([handled, await done(queue.tryTake())]).toEqual([[], undefined]);
    expect(await done(queue.counts())).toEqual({ waiting: 2, delayed: 1, taken: 0, dead: 0, paused: true });
    expect(await done(queue.list("waiting"))).toMatchObject({ jobs: [{ text: "new", attempts: 0 }] });

    expect([await done(queue.resume()), await done(queue.resume())]).toEqual([true, false]);
    await bench.pass(100);
    expect(handled.toSorted()).toEqual(["due", "new"]);
    expect(bench.cluster.keys.filter((key) => key.startsWith("q/"))).toEqual([]);
  });

  it("refuses a take that was sent before the pause", async () => {
    await done(queue.add("x"));
    bench.cluster.beforeBatch = (calls) => {
      if (calls.some(({ bytes }) => Buffer.from(bytes).includes("q/taken/0"))) bench.cluster.late = 1;
    };
    const worker = bench.client("worker", { timeoutMs: 5000 }).queue("q");
    const taking = worker.take();
    await bench.pass(50);
    bench.cluster.beforeBatch = undefined;
    await done(queue.pause());
    bench.cluster.deliverLate();
    expect(await done(queue.counts())).toMatchObject({ waiting: 1, taken: 0 });
    await done(queue.resume());
    expect(await done(taking)).toMatchObject({ text: "x", attempt: 1 });
  });

  it("stops workers in the middle of a backlog, and then costs them no request", async () => {
    await done(Promise.all(Array.from({ length: 300 }, () => queue.add("x"))));
    for (const name of ["a", "b"]) startWorker(name);
    while (handled.length < 20) await bench.pass(1);
    await done(queue.pause());
    await bench.pass(50);
    const { batches } = bench.cluster;
    const count = handled.length;
    await bench.pass(2000);
    expect([bench.cluster.batches, handled.length, count < 300]).toEqual([batches, count, true]);
    await done(queue.resume());
    await bench.pass(2000);
    expect(handled).toHaveLength(300);
  });

  it("answers tryTake while another call of the same object waits", async () => {
    await done(queue.add("x"));
    await done(queue.pause());
    const taking = queue.take();
    await bench.pass(50);
    expect(await done(queue.tryTake())).toBeUndefined();
    await done(queue.resume());
    expect(await done(taking)).toMatchObject({ text: "x" });
  });

  it("is resumed for a worker whose revision was compacted meanwhile", async () => {
    await done(queue.add("x"));
    await done(queue.pause());
    bench.cluster.compactsAfterBatch = true;
    startWorker("worker");
    await bench.pass(100);
    bench.cluster.compactsAfterBatch = false;
    await done(queue.resume());
    await bench.pass(200);
    expect(handled).toEqual(["x"]);
  });

  it("is no job of the queue among whose keys it lies, and no chosen id", async () => {
    const inner = bench.client("inner").queue("q/jobs");
    await done(inner.pause());
    await done(queue.add("x", { id: "queue/paused" }));
    expect(await done(queue.counts())).toEqual({ waiting: 1, taken: 0, dead: 0 });
    startWorker("worker");
    await bench.pass(200);
    expect([handled, (await done(inner.counts())).paused]).toEqual([["x"], true]);
  });
});
