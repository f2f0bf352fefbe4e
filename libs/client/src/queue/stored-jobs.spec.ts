import { RecipeBench } from "../../testing/recipe-bench";
import { operation } from "../kv/transaction";
import type { QuorateClient } from "../quorate-client";
import type { Transaction } from "../transact/transaction-scope";
import type { DeadJob } from "./dead-job";
import type { Queue } from "./queue";

describe("a job with an id", () => {
  let bench: RecipeBench;
  let client: QuorateClient;
  let queue: Queue;

  beforeEach(() => {
    bench = new RecipeBench();
    client = bench.client("producer");
    queue = client.queue("q", { attemptsMax: 1, onDead: () => undefined });
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const keys = (): string[] => bench.cluster.keys.filter((key) => key.startsWith("q/"));
  const isAdded = async (id: string): Promise<boolean> =>
    (await done(queue.add("again", { id, details: true }))).added;

  it("is found by the part of its id that a span tells", async () => {
    await done(queue.add("x", { id: "ann@example.com" }));
    const traced = (await done(queue.get("ann@example.com")))!.uniqueId.split("~")[0]!;
    expect(await done(queue.get(traced))).toMatchObject({ id: "ann@example.com", state: "waiting" });
    await done((await done(queue.take())).giveUp());
    expect([await done(queue.retry(traced)), await done(queue.cancel(traced))]).toEqual([true, true]);
    expect(await done(queue.get(traced))).toBeUndefined();
  });

  it.each([
    ["an error", Object.assign(new Error("broken"), { stack: "at here" }), "at here"],
    ["a long error", Object.assign(new Error("broken"), { stack: "x".repeat(5000) }), "x".repeat(4000)],
    ["a text", "broken", undefined],
  ])("keeps the stack of its last error when its handler throws %s", async (_, thrown, stack) => {
    await done(queue.add("x", { id: "7" }));
    const stop = new AbortController();
    const fail = (): never => {
      throw thrown as Error;
    };
    await done(queue.work(fail, { signal: stop.signal, onError: () => stop.abort() }));
    const { value: dead } = await done(queue.dead().next());
    const found = await done(queue.get("7"));
    expect([dead?.reason, dead?.stack, found?.stack]).toEqual(["broken", stack, stack]);
  });

  it("keeps its reason if a request has no room for the stack", async () => {
    await done(queue.add("x", { id: "7" }));
    const job = await done(queue.take());
    bench.cluster.requestBytesMax = 2000;
    await done(job.giveUp(Object.assign(new Error("broken"), { stack: "x".repeat(3000) })));
    const found = await done(queue.get("7"));
    expect([found?.state, found?.reason, found?.stack]).toEqual(["dead", "broken", undefined]);
  });

  it.each([undefined, "order/7"])("is found, moved and cancelled (chosen: %s)", async (chosen) => {
    const id = await done(queue.add("remind", { id: chosen, delayMs: 60_000 }));
    const first = (await done(queue.get(id)))!;
    expect(first).toMatchObject({ id, text: "remind", state: "delayed", attempts: 0 });
    expect(await done(queue.reschedule(id, { delayMs: 120_000 }))).toBe(true);
    const later = (await done(queue.get(id)))!.dueTime!.getTime() - first.dueTime!.getTime();
    expect(Math.round(later / 1000)).toBe(60);
    expect(keys().filter((key) => key.startsWith("q/delayed/"))).toHaveLength(1);
    await done(queue.reschedule(id, { delayMs: 0 }));

    const job = await done(queue.take());
    expect(await done(queue.get(id))).toMatchObject({ state: "running", attempts: 1 });
    const changes = [queue.cancel(id), queue.reschedule(id, { delayMs: 1 }), queue.deleteDead(id)];
    expect(await done(Promise.all(changes))).toEqual([false, false, false]);
    await done(job.release({ delayMs: 1000 }));
    expect([await done(queue.cancel(id)), await done(queue.cancel(id))]).toEqual([true, false]);
    expect([await done(queue.get(id)), keys()]).toEqual([undefined, []]);
  });

  it.each([-1, -1e10, -Infinity])("waits at once after a delay of %d ms, in every call", async (delayMs) => {
    const expectWaiting = async (): Promise<void> =>
      expect(await done(queue.counts())).toEqual({ waiting: 2, taken: 0, dead: 0 });
    await done(queue.add("x", { id: "7", delayMs }));
    await done(client.transact((tx) => queue.in(tx).add("y", { delayMs })));
    await expectWaiting();
    await done(queue.reschedule("7", { delayMs }));
    await expectWaiting();
    await done((await done(queue.take())).release({ delayMs }));
    await expectWaiting();
    const stop = new AbortController();
    const options = { retryDelayMs: delayMs, signal: stop.signal, onError: () => stop.abort() };
    await done(client.queue("q").work(() => Promise.reject(new Error("no")), options));
    await expectWaiting();
    bench.time.advance(3_000_000);
    expect(keys()).toContain("q/ids/7");
  });

  const hoursPass = (): void => bench.time.advance(3 * 3_600_000);
  const addDead = async (text: string): Promise<void> => {
    await done(queue.add(text, { id: "7" }));
    await done((await done(queue.take())).giveBack());
    hoursPass();
  };
  const deadJobs = async (): Promise<DeadJob[]> => {
    const jobs: DeadJob[] = [];
    for await (const job of queue.dead()) jobs.push(job);
    return jobs;
  };

  it("keeps its id as long as it waits", async () => {
    expect(await isAdded("7")).toBe(true);
    hoursPass();
    expect(keys()).not.toContain("q/ids/7");
    expect(await isAdded("7")).toBe(false);
  });

  it("has a unique id that its attempts share, and its successor doesn't", async () => {
    await done(queue.add("first", { id: "7", reuseId: true }));
    const { uniqueId } = (await done(queue.get("7")))!;
    await done((await done(queue.take())).release());
    const first = await done(queue.take());
    await done(first.finish((tx) => queue.in(tx).add("second", { id: "7", reuseId: true })));
    const second = await done(queue.take());
    expect([first.uniqueId, second.id]).toEqual([uniqueId, "7"]);
    expect(second.uniqueId).not.toBe(uniqueId);
  });

  it("is added in a full store only by a worker, and then keeps its id after its end", async () => {
    await done(queue.add("first"));
    const job = await done(queue.take());
    bench.cluster.grantsOnlyInMargin = true;
    const addNext = (tx: Transaction) => queue.in(tx).add("next", { id: "7" });
    await expect(done(client.transact(addNext))).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
    await done(job.finish(addNext));
    await done((await done(queue.take())).finish());
    bench.cluster.grantsOnlyInMargin = false;
    expect(await isAdded("7")).toBe(false);
  });

  it("keeps its id for the rest of the hour when it is dead, unless it is deleted", async () => {
    expect(await isAdded("7")).toBe(true);
    await done((await done(queue.take())).giveBack());
    expect(await isAdded("7")).toBe(false);
    expect([await done(queue.deleteDead("7")), keys()]).toEqual([true, []]);
    expect(await isAdded("7")).toBe(true);
  });

  it("stays dead beside later jobs with its id, and each can be deleted alone", async () => {
    for (const text of ["monday", "tuesday", "wednesday"]) await addDead(text);
    expect(await done(queue.get("7"))).toMatchObject({ text: "wednesday" });
    expect(await done(queue.deleteDead((await done(deadJobs()))[1]!.uniqueId))).toBe(true);
    expect(await done(queue.deleteDead("7"))).toBe(true);
    expect(await done(deadJobs())).toMatchObject([{ id: "7", text: "wednesday" }]);
  });

  it.each(["waiting", "finished"])(
    "doesn't free the id of a newer, %s job when it is deleted",
    async (state) => {
      await addDead("monday");
      expect(await isAdded("7")).toBe(true);
      if (state === "finished") await done((await done(queue.take())).finish());
      expect([await done(queue.deleteDead("7")), await isAdded("7")]).toEqual([true, false]);
    },
  );

  it("is retried beside a newer job with its id, which keeps the id", async () => {
    await addDead("monday");
    await done(queue.add("tuesday", { id: "7" }));
    hoursPass();
    expect(await done(queue.retry("7"))).toBe(true);
    const retried = await done(queue.take());
    expect(retried).toMatchObject({ id: "7", text: "monday" });
    await done(retried.finish());
    expect([(await done(queue.get("7")))?.text, await isAdded("7")]).toEqual(["tuesday", false]);
    await done((await done(queue.take())).finish());
    expect(keys().filter((key) => key !== "q/ids/7")).toEqual([]);
  });

  it("holds its id again when it is retried", async () => {
    for (const text of ["monday", "tuesday"]) await addDead(text);
    await done(queue.retry("7"));
    expect([(await done(queue.get("7")))?.text, await isAdded("7")]).toEqual(["monday", false]);
  });

  it("is found although a worker has deleted its name", async () => {
    await isAdded("7");
    await done(client.delete("q/names/7"));
    expect(await done(queue.cancel("7"))).toBe(true);
  });

  const addReused = async (text: string): Promise<boolean> =>
    (await done(queue.add(text, { id: "7", reuseId: true, details: true }))).added;

  it.each(["finish", "giveUp"] as const)(
    "gets one successor while it runs with reuseId, which begins after its %s",
    async (end) => {
      expect([await addReused("first"), await addReused("x")]).toEqual([true, false]);
      const job = await done(queue.take());
      expect([await addReused("second"), await addReused("x")]).toEqual([true, false]);
      const taking = bench.client("other").queue("q").take();
      await bench.pass(500);
      expect(await done(queue.counts())).toMatchObject({ waiting: 1, taken: 1 });
      await done(job[end]());
      expect([(await done(queue.get("7")))?.text, await addReused("x")]).toEqual(["second", false]);
      const next = await done(taking);
      expect(next).toMatchObject({ id: "7", text: "second", attempt: 1 });
      await done(next.finish());
      expect(keys().filter((key) => !/dead|causes/.test(key))).toEqual([]);
    },
  );

  it("has its id again when its successor is cancelled", async () => {
    await addReused("first");
    await done(queue.take());
    await addReused("second");
    expect(await done(queue.cancel("7"))).toBe(true);
    expect(await done(queue.get("7"))).toMatchObject({ text: "first", state: "running" });
  });

  it("adds the next job with its id while it finishes, with reuseId", async () => {
    const options = { id: "7", reuseId: true };
    await done(queue.add("first", options));
    const job = await done(queue.take());
    await done(job.finish((tx) => queue.in(tx).add("second", options)));
    expect([(await done(queue.get("7")))?.text, await isAdded("7")]).toEqual(["second", false]);
    await done((await done(queue.take())).finish());
    expect(keys()).toEqual([]);
  });

  it("is added once by transactions, also by two calls in one", async () => {
    const twice = () =>
      client.transact((tx) =>
        Promise.all([1, 2].map(() => queue.in(tx).add("x", { id: "7", details: true }))),
      );
    const results = [...(await done(twice())), ...(await done(twice()))];
    expect(results.map(({ added }) => added)).toEqual([true, false, false, false]);
    expect(await done(queue.counts())).toMatchObject({ waiting: 1 });
  });

  it("is finished with as many writes as a job without one", async () => {
    await done(queue.add("x", { id: "7" }));
    const job = await done(queue.take());
    let writes = 0;
    bench.cluster.beforeBatch = ([call]) => {
      writes = Math.max(
        writes,
        Buffer.from(call!.bytes)
          .toString()
          .match(/r\/\d+|q\/names/g)?.length ?? 0,
      );
    };
    await done(job.finish((tx) => Array.from({ length: 125 }, (_, at) => tx.put(`r/${at}`, ""))));
    expect([writes, keys()]).toEqual([125, ["q/ids/7"]]);
  });

  it("is cancelled although its keys have no values, and added again although its name was left behind", async () => {
    const id = "0000000000000001-a-000000001~7";
    const written = [`jobs/${id}`, `taken/${id}`, `delayed/9000000000000000/${id}`, "ids/7"];
    await done(
      client
        .txn()
        .then(...written.map((key) => operation.put(`q/${key}`, "")))
        .commit(),
    );
    expect([await done(queue.cancel("7")), keys()]).toEqual([true, []]);
    await done(client.put("q/names/7", id));
    expect([await done(queue.get("7")), await isAdded("7")]).toEqual([undefined, true]);
  });
});
