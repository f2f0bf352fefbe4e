import { RecipeBench } from "../../testing/recipe-bench";
import type { QuorateClient } from "../quorate-client";
import type { Transaction } from "../transact/transaction-scope";
import { prefix } from "../values/key-range";
import { GuardError, type GuardOptions } from "./guard";
import { compare, operation } from "./transaction";

type Write = (client: QuorateClient, options: GuardOptions, revision: number) => Promise<unknown>;

const bucket = (client: QuorateClient) => client.bucket("b/", { parse: Number });
const WRITES: Readonly<Record<string, Write>> = {
  put: (client, options) => client.put("b/k", "2", options),
  "put with a TTL": (client, options) =>
    client.put("b/k", "2", { ...options, ttlSeconds: 60, keepTtl: true }),
  create: (client, options) => client.create("b/new", "2", options),
  update: (client, options, revision) => client.update("b/k", "2", revision, options),
  delete: (client, options) => client.delete("b/k", options),
  "delete at a revision": (client, options, revision) => client.delete("b/k", { ...options, revision }),
  deleteRange: (client, options) => client.deleteRange(prefix("b/"), options),
  "bucket.put": (client, options) => bucket(client).put("k", 2, options),
  "bucket.create": (client, options) => bucket(client).create("new", 2, options),
  "bucket.update": (client, options, revision) => bucket(client).update("k", 2, revision, options),
  "bucket.delete": (client, options) => bucket(client).delete("k", options),
  transact: (client, options) => client.transact((tx) => tx.put("b/k", "2"), options),
  "transact that reads": (client, options) =>
    client.transact(async (tx) => tx.put("b/k", `${(await tx.get("b/k"))!.text}2`), options),
  "queue.add": (client, options) => client.queue("q").add("", options),
  "queue.cancel": (client, options) => client.queue("q").cancel("job", options),
  "queue.reschedule": (client, options) => client.queue("q").reschedule("job", { ...options, delayMs: 5000 }),
};

describe("a guard", () => {
  let bench: RecipeBench;
  let root: QuorateClient;

  beforeEach(() => {
    bench = new RecipeBench();
    root = bench.client("client");
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const stored = async () => (await done(root.range(prefix("app/")))).keyValues;

  it.each(Object.entries(WRITES))(
    "lets %s write only while a lock of another namespace is held",
    async (_, write) => {
      const client = root.namespace("app/");
      await done(client.queue("q").add("", { id: "job" }));
      const { revision } = await done(client.put("b/k", "1"));
      const mutex = root.namespace("locks/").mutex("l");
      const lost = await done(mutex.lock());
      await done(lost.unlock());
      const [held, before] = [await done(mutex.lock()), await stored()];
      await expect(done(write(client, { guard: lost.guard }, revision))).rejects.toThrow(GuardError);
      expect(await stored()).toEqual(before);
      await done(write(client, { guard: held.guard }, revision));
      expect(await stored()).not.toEqual(before);
    },
  );

  it.each(Object.entries(WRITES))("is refused by %s if it is no condition", async (_, write) => {
    const client = root.namespace("app/");
    await done(client.queue("q").add("", { id: "job" }));
    const { revision } = await done(client.put("b/k", "1"));
    const before = await stored();
    for (const guard of [null, false, "lock", {}] as never[]) {
      const writing = (async () => write(client, { guard }, revision))();
      await expect(done(writing)).rejects.toThrow("The option guard must be a condition");
    }
    expect(await stored()).toEqual(before);
  });

  it("is refused within a transaction, also if it is no condition", async () => {
    const writing = root.transact((tx) => tx.put("k", "", { guard: null } as never));
    await expect(done(writing)).rejects.toThrow("Give the guard to transact");
  });

  it("of a job, of a session's lock or of the application names a key of its own client", async () => {
    const client = root.namespace("app/");
    await done(client.queue("q").add(""));
    await done(client.put("open", ""));
    const job = await done(client.queue("q").take());
    const lock = await done((await done(client.session())).mutex("l").lock());
    for (const guard of [job.guard, lock.guard]) await done(root.put("k", "", { guard }));
    expect((await done(root.namespace("other/").txn().if(job.guard, lock.guard).commit())).succeeded).toBe(
      true,
    );
    await done(bucket(client).put("k", 1, { guard: compare.exists("open") }));
    await expect(done(job.finish(() => 0, { guard: compare.missing("open") }))).rejects.toThrow(GuardError);
    await done(job.finish());
    await expect(done(root.put("k", "", { guard: job.guard }))).rejects.toMatchObject({
      code: "FAILED_PRECONDITION",
      outcome: "definite",
    });
  });

  it("fails a transaction that has lost its lock while it ran, also one that only reads", async () => {
    for (const writes of [true, false]) {
      const lock = await done(root.mutex("l").lock());
      const run = jest.fn(async (tx: Transaction) => {
        await tx.get("k");
        await lock.unlock();
        if (writes) tx.put("k", "");
      });
      await expect(done(root.transact(run, { guard: lock.guard }))).rejects.toThrow(GuardError);
      expect([run.mock.calls.length, await done(root.get("k"))]).toEqual([1, undefined]);
    }
  });

  it("leaves a conflict of the key its own error, unless the lock is lost too", async () => {
    const lock = await done(root.mutex("l").lock());
    const update = () => done(root.update("k", "", 7, { guard: lock.guard }));
    await expect(update()).rejects.toMatchObject({ code: "ABORTED" });
    await done(lock.unlock());
    await expect(update()).rejects.toThrow(GuardError);
  });

  it("is refused where it can't be checked, and so is a lock in its place", async () => {
    const lock = await done(root.mutex("l").lock());
    const options = { guard: lock.guard } as never;
    for (const call of [
      () => root.put("k", "", { guard: lock } as never),
      () => root.put("k", "", { guard: [lock.guard] } as never),
      () => root.txn().then(operation.put("k", "")).commit(options),
      () => root.transact((tx) => tx.put("k", "", options)),
      () => root.transact((tx) => tx.put("k", "", { guard: lock } as never)),
      () => root.transact((tx) => bucket(root).in(tx).put("k", 1, options)),
      () => root.transact((tx) => root.queue("q").in(tx).add("", options)),
    ])
      await expect(done<unknown>(call())).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});
