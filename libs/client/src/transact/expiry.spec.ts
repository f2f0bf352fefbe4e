import { RecipeBench } from "../../testing/recipe-bench";
import type { QuorateClient } from "../quorate-client";
import type { TransactionPutOptions } from "./transaction-scope";

describe("the TTL of a key", () => {
  let bench: RecipeBench;
  let client: QuorateClient;

  beforeEach(() => {
    bench = new RecipeBench(50);
    client = bench.client("client");
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const counters = () => client.bucket("n/", { parse: Number });
  const PUTS: Readonly<Record<string, (options: TransactionPutOptions) => Promise<unknown>>> = {
    put: (options) => client.put("n/k", "1", options),
    "bucket.update": async (options) =>
      counters().update("k", 1, (await counters().get("k"))?.revision ?? 0, options),
    "tx.put": (options) => client.transact((tx) => tx.put("n/k", "1", options)),
    "bucket.in(tx).put": (options) => client.transact((tx) => counters().in(tx).put("k", 1, options)),
  };

  /** Returns the whole seconds after which the key is gone. */
  async function secondsLeft(): Promise<number> {
    for (let seconds = 0; seconds < 8; seconds += 1) {
      if (!bench.cluster.keys.includes("n/k")) return seconds;
      await bench.pass(1000);
    }
    return Infinity;
  }

  describe.each(Object.entries(PUTS))("in %s", (name, put) => {
    // A key lives up to a second longer than its TTL of 3 s.
    it.each<[string, TransactionPutOptions, number]>([
      [
        "is dropped by a write that hasn't read the key, and else kept",
        {},
        name === "bucket.update" ? 2 : Infinity,
      ],
      ["is dropped with keepTtl: false", { keepTtl: false }, Infinity],
      ["begins anew with ttlSeconds", { ttlSeconds: 3 }, 4],
      ["is kept with keepTtl", { keepTtl: true }, 2],
      ["is kept with both", { ttlSeconds: 3, keepTtl: true }, 2],
    ])("%s", async (_what, options, expected) => {
      await done(put({ ttlSeconds: 3, keepTtl: true }));
      await bench.pass(2000);
      await done(put(options));
      expect(await secondsLeft()).toBe(expected);
    });

    it("is given to a key that had none, although its lease was revoked before", async () => {
      await done(put({ ttlSeconds: 3 }));
      bench.cluster.revoke((await done(client.get("n/k")))!.lease);
      await done(put({}));
      await done(put({ ttlSeconds: 3, keepTtl: true }));
      expect(await secondsLeft()).toBe(4);
    });
  });

  it("ends the window of a counter that many calls raise at once", async () => {
    bench.network.faults.setEverywhere({ delayMs: { min: 5, max: 5 } });
    let runs = 0;
    const hit = () =>
      client.transact(async (tx) => {
        runs += 1;
        const count = ((await counters().in(tx).get("k")) ?? 0) + 1;
        await counters().in(tx).put("k", count, { ttlSeconds: 3, keepTtl: true });
        return count;
      });
    const counts = await done(Promise.all(Array.from({ length: 50 }, hit)));
    expect(runs).toBe(50);
    expect([new Set(counts).size, await secondsLeft(), await done(hit())]).toEqual([50, 4, 1]);
  });

  it.each<[string, TransactionPutOptions | "delete", number]>([
    ["a TTL", { ttlSeconds: 1 }, 2],
    ["no TTL", {}, Infinity],
    ["a delete", "delete", Infinity],
  ])("is kept as the same transaction has left it: after %s", async (_, first, expected) => {
    await done(client.put("n/k", "1", { ttlSeconds: 5 }));
    await done(
      client.transact((tx) => {
        if (first === "delete") tx.delete("n/k");
        else tx.put("n/k", "2", first);
        tx.put("n/k", "3", { keepTtl: true });
      }),
    );
    expect(await secondsLeft()).toBe(expected);
  });

  it("is set by tx.put beside the fields of a key-value that has no lease", async () => {
    await done(client.put("n/k", "1"));
    await done(PUTS["tx.put"]!({ lease: (await done(client.get("n/k")))!.lease, ttlSeconds: 2 }));
    expect(await secondsLeft()).toBeLessThan(Infinity);
  });

  describe.each(["tx.put", "bucket.in(tx).put"])("is refused by %s", (name) => {
    it.each([
      [{ ttlSeconds: "60" }, "ttlSeconds must be a number of seconds"],
      [{ ttlSeconds: null }, "ttlSeconds must be a number of seconds"],
      [{ ttlSeconds: -1 }, "ttlSeconds must be a number of seconds"],
      [{ ttlSeconds: 0 }, "seconds above 0"],
      [{ ttlSeconds: Infinity }, "seconds above 0"],
      [{ ttlSeconds: 1, lease: 5n }, "either lease or ttlSeconds"],
      [{ lease: 5 }, "lease must be a bigint"],
    ])("with %p", async (options, message) => {
      await expect(done(PUTS[name]!(options as never))).rejects.toThrow(message);
      expect(bench.cluster.keys).not.toContain("n/k");
    });
  });
});
