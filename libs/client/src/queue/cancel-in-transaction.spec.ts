import { RecipeBench } from "../../testing/recipe-bench";
import type { QuorateClient } from "../quorate-client";
import type { Queue } from "./queue";

describe("a cancellation in a transaction", () => {
  let bench: RecipeBench;
  let client: QuorateClient;
  let queue: Queue;

  beforeEach(() => {
    bench = new RecipeBench();
    client = bench.client("shop");
    queue = client.namespace("shop/").queue("q");
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const keys = (): string[] => bench.cluster.keys.filter((key) => key.startsWith("shop/"));

  it("deletes the job at the revision of the other writes, and not if the function throws", async () => {
    await done(queue.add("expire", { id: "order/7", delayMs: 60_000 }));
    const failing = client.transact(async (tx) => {
      await queue.in(tx).cancel("order/7");
      throw new Error("the card was refused");
    });
    await expect(done(failing)).rejects.toThrow("refused");
    const { uniqueId } = (await done(queue.get("order/7")))!;

    const paying = client.transact((tx) => (tx.put("paid/7", ""), queue.in(tx).cancel("order/7")));
    expect([await done(paying), keys()]).toEqual([true, []]);
    const { modRevision } = (await done(client.get("paid/7")))!;
    expect(await done(client.get(`shop/q/jobs/${uniqueId}`, { revision: modRevision - 1 }))).toBeDefined();
    expect(await done(client.get(`shop/q/jobs/${uniqueId}`, { revision: modRevision }))).toBeUndefined();
  });

  it.each([
    ["a worker takes the job", true, [true, false]],
    ["somebody adds the job", false, [false, true]],
  ])("runs again if %s before the commit", async (_, exists, expected) => {
    const other = bench.client("other").queue("shop/q");
    if (exists) await done(other.add("x", { id: "7" }));
    const results: boolean[] = [];
    const paying = client.transact(async (tx) => {
      results.push(await queue.in(tx).cancel("7"));
      if (results.length === 1) await (exists ? other.take() : other.add("x", { id: "7" }));
      tx.put("paid/7", "");
    });
    await done(paying);
    expect([results, (await done(queue.get("7")))?.state]).toEqual([
      expected,
      exists ? "running" : undefined,
    ]);
  });

  it("frees the id for an add of the same transaction, and undoes such an add", async () => {
    await done(queue.add("old", { id: "7", delayMs: 60_000 }));
    const replacing = client.transact(async (tx) => {
      await queue.in(tx).cancel("7");
      return queue.in(tx).add("new", { id: "7", delayMs: 90_000, details: true });
    });
    expect(await done(replacing)).toEqual({ id: "7", added: true });
    expect((await done(queue.list("delayed"))).jobs).toMatchObject([{ id: "7", text: "new" }]);

    const undoing = client.transact(async (tx) => {
      await queue.in(tx).add("other", { id: "8", delayMs: 1000 });
      return [await queue.in(tx).cancel("8"), await queue.in(tx).cancel("7")];
    });
    expect([await done(undoing), keys()]).toEqual([[true, true], []]);
  });

  it("leaves no key behind if a job cancels its successor when it is finished", async () => {
    await done(queue.add("first", { id: "7", reuseId: true }));
    const job = await done(queue.take());
    await done(queue.add("second", { id: "7", reuseId: true }));
    expect([await done(job.finish((tx) => queue.in(tx).cancel("7"))), keys()]).toEqual([true, []]);
  });

  it("fails if the function doesn't await it", async () => {
    const forgetful = client.transact(
      (tx) =>
        void queue
          .in(tx)
          .cancel("7")
          .catch(() => undefined),
    );
    await expect(done(forgetful)).rejects.toThrow("must await everything");
  });
});
