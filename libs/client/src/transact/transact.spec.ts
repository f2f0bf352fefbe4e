import type { QuorateError } from "../errors";
import { randomInteger, seededPrng } from "@quorate/base";
import { everyKey, prefix } from "../values/key-range";
import type { QuorateClient } from "../quorate-client";
import { RecipeBench } from "../../testing/recipe-bench";
import type { Transaction } from "./transaction-scope";

async function increment(tx: Transaction): Promise<number> {
  const next = Number((await tx.get("counter"))?.text ?? 0) + 1;
  tx.put("counter", `${next}`);
  return next;
}

/** The keys but for the markers. */
function keysOf(bench: RecipeBench): string[] {
  return bench.cluster.keys.filter((key) => !key.startsWith("quorate/"));
}

async function textOf(bench: RecipeBench, client: QuorateClient, key: string): Promise<string | undefined> {
  return (await bench.settled(client.get(key)))?.text;
}

describe("transact", () => {
  it("counts exactly when many clients count at once", async () => {
    const bench = new RecipeBench();
    const clients = ["a", "b", "c"].map((name) => bench.client(name));
    const counts = await bench.settled(
      Promise.all(clients.flatMap((client) => Array.from({ length: 4 }, () => client.transact(increment)))),
    );
    expect(counts.sort((one, other) => one - other)).toEqual(Array.from({ length: 12 }, (_, at) => at + 1));
    expect(await textOf(bench, clients[0]!, "counter")).toBe("12");
  });

  it("counts once when answers are lost", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    for (let round = 1; round <= 12; round += 1) {
      bench.cluster.unanswered = 0;
      const counted = client.transact(async (tx) => {
        const next = await increment(tx);
        bench.cluster.unanswered = round % 4; // the write, and up to two questions about it
        return next;
      });
      expect(await bench.settled(counted)).toBe(round);
    }
    expect(await textOf(bench, client, "counter")).toBe("12");
  });

  it.each([
    { marker: "new", harm: "deletes", outcome: 1 },
    { marker: "used", harm: "deletes", outcome: "unknown" },
    { marker: "new", harm: "overwrites", outcome: "unknown" },
    { marker: "new", harm: "deletes and compacts", outcome: "unknown" },
  ])(
    "never runs twice if its response is lost, and a neighbour $harm its $marker marker",
    async ({ marker, harm, outcome }) => {
      const bench = new RecipeBench();
      const [client, neighbour] = [bench.client("a"), bench.client("b")];
      if (marker === "used") await bench.settled(client.transact((tx) => tx.put("other", "")));
      const counted = client
        .transact(async (tx) => {
          const next = await increment(tx);
          if (next === 1) bench.cluster.unanswered = 1;
          return next;
        })
        .catch((error: QuorateError) => error.outcome);
      await bench.pass(100);
      const key = bench.cluster.keys.find((one) => one.startsWith("quorate/"))!;
      await bench.settled<unknown>(harm === "overwrites" ? neighbour.put(key, "x") : neighbour.delete(key));
      bench.cluster.compactsAfterBatch = harm === "deletes and compacts";
      expect([await bench.settled(counted), await textOf(bench, client, "counter")]).toEqual([outcome, "1"]);
    },
  );

  it("repeats a write that hasn't arrived, and ignores it when it arrives late", async () => {
    const bench = new RecipeBench();
    const [client, other] = [bench.client("a"), bench.client("b")];
    let calls = 0;
    const counted = client.transact(async (tx) => {
      const next = await increment(tx);
      if ((calls += 1) === 1) bench.cluster.late = 1;
      return next;
    });
    expect(await bench.settled(counted)).toBe(1);
    expect(calls).toBe(2);
    // What the late write has read is true again, but its marker has changed.
    await bench.settled(other.delete("counter"));
    bench.cluster.deliverLate();
    expect(await textOf(bench, client, "counter")).toBeUndefined();
  });

  it.each([1, 2, 3, 4])(
    "counts exactly when requests and answers are lost or late (seed %i)",
    async (seed) => {
      const bench = new RecipeBench();
      const random = seededPrng(seed);
      const { cluster } = bench;
      const count = async (client: QuorateClient): Promise<void> => {
        for (let round = 0; round < 8; round += 1) {
          await client.transact(async (tx) => {
            await increment(tx);
            const fault = randomInteger(random, 0, 3);
            if (fault === 0) cluster.unanswered = randomInteger(random, 1, 2);
            if (fault === 1) cluster.late = 1;
            if (fault === 2) cluster.deliverLate();
          });
        }
      };
      const clients = ["a", "b", "c"].map((name) => bench.client(name));
      await bench.settled(Promise.all(clients.map(count)));
      [cluster.unanswered, cluster.late] = [0, 0];
      cluster.deliverLate();
      expect(await textOf(bench, clients[0]!, "counter")).toBe("24");
    },
  );

  it("sees one revision, and what it has written itself", async () => {
    const bench = new RecipeBench();
    const [client, other] = [bench.client("a"), bench.client("b")];
    for (const key of ["a/1", "a/2", "a/3", "b"]) await bench.settled(client.put(key, "old"));
    const seen = await bench.settled(
      client
        .transact(
          async (tx) => {
            const first = await tx.get("b");
            await other.put("a/1", "new");
            tx.put("a/0", "mine");
            tx.delete("a/2");
            tx.put("b", "mine");
            const texts = (await tx.range(prefix("a/"))).map(({ keyText, text }) => `${keyText}=${text}`);
            return [first?.text, ...texts, (await tx.get("b"))?.text, await tx.get("a/2")];
          },
          { attemptsMax: 2 },
        )
        .catch((error: unknown) => error),
    );
    expect(seen).toMatchObject({ code: "ABORTED", outcome: "definite" });
    expect(String(seen)).toContain(
      'gave up after 2 attempts: others changed what it reads ("b", "a/1", "a/2", …)',
    );
    const calm = await bench.settled(
      client.transact(async (tx) => {
        tx.put("a/0", "mine");
        tx.delete("a/2");
        const texts = (await tx.range(prefix("a/"))).map(({ keyText, text }) => `${keyText}=${text}`);
        return [...texts, await tx.get("a/2")];
      }),
    );
    expect(calm).toEqual(["a/0=mine", "a/1=new", "a/3=old", undefined]);
    expect(keysOf(bench)).toEqual(["a/0", "a/1", "a/3", "b"]);
  });

  it.each([
    ["creates a key in it", (client: QuorateClient) => client.put("a/9", "new")],
    ["changes a key of it", (client: QuorateClient) => client.put("a/1", "new")],
    ["deletes a key of it", (client: QuorateClient) => client.delete("a/1")],
  ])("runs again if somebody %s after it was read as a range", async (_name, change) => {
    const bench = new RecipeBench();
    const [client, other] = [bench.client("a"), bench.client("b")];
    for (const key of ["a/1", "a/2"]) await bench.settled(client.put(key, "old"));
    let calls = 0;
    await bench.settled(
      client.transact(async (tx) => {
        const found = await tx.range(prefix("a/"));
        if ((calls += 1) === 1) await change(other);
        tx.put("sum", found.map(({ keyText, text }) => keyText + text).join());
      }),
    );
    expect(calls).toBe(2);
    const { keyValues } = await bench.settled(client.range(prefix("a/")));
    const sum = keyValues.map(({ keyText, text }) => keyText + text).join();
    expect(await textOf(bench, client, "sum")).toBe(sum);
  });

  describe("a range with a limit", () => {
    async function fiveKeys(): Promise<[RecipeBench, QuorateClient]> {
      const bench = new RecipeBench();
      const client = bench.client("a");
      for (const at of [1, 3, 5, 7, 9]) await bench.settled(client.put(`a/${at}`, "old"));
      return [bench, client];
    }

    it.each([
      ["a key behind its last one changes", 1, (client: QuorateClient) => client.put("a/5", "new")],
      ["a key is created right behind its last one", 1, (client: QuorateClient) => client.put("a/3\0", "")],
      ["its last key changes", 2, (client: QuorateClient) => client.put("a/3", "new")],
      ["its first key is deleted", 2, (client: QuorateClient) => client.delete("a/1")],
      ["a key is created among its keys", 2, (client: QuorateClient) => client.put("a/2", "new")],
    ])("when %s, runs the function %i times", async (_name, runs, change) => {
      const [bench, client] = await fiveKeys();
      const lengths: number[] = [];
      await bench.settled(
        client.transact(async (tx) => {
          if (lengths.push((await tx.range(prefix("a/"), { limit: 2 })).length) === 1) await change(client);
          tx.put("done", "");
        }),
      );
      expect(lengths).toEqual(Array(runs).fill(2));
    });

    it("is filled up after the function's own writes", async () => {
      const [bench, client] = await fiveKeys();
      const read = client.transact(async (tx) => {
        for (const key of ["a/1", "a/3"]) tx.delete(key);
        for (const key of ["a/6", "a/8"]) tx.put(key, "mine");
        return (await tx.range(prefix("a/"), { limit: 3 })).map(({ keyText }) => keyText);
      });
      expect(await bench.settled(read)).toEqual(["a/5", "a/6", "a/7"]);
    });

    it("depends on the whole range if that has fewer keys", async () => {
      const [bench, client] = await fiveKeys();
      const counted = client.transact(async (tx) => {
        const { length } = await tx.range(prefix("a/"), { limit: 7 });
        if (length === 5) await client.put("a/99", "new");
        tx.put("done", "");
        return length;
      });
      expect(await bench.settled(counted)).toBe(6);
    });
  });

  it("works on the keys of a namespace", async () => {
    const bench = new RecipeBench();
    const app = bench.client("a").namespace("app/");
    await bench.settled(app.transact(increment));
    await bench.settled(app.transact(increment));
    expect(keysOf(bench)).toEqual(["app/counter"]);
    expect(await textOf(bench, app, "counter")).toBe("2");
    const { keyValues } = await bench.settled(app.range(everyKey()));
    expect(keyValues.map(({ keyText }) => keyText)).toEqual(["counter"]);
  });

  it("reads without writing anything", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await bench.settled(client.put("a", "1"));
    const headers: number[] = [];
    const onHeader = ({ revision }: { revision: number }): void => void headers.push(revision);
    expect(await bench.settled(client.transact(async (tx) => (await tx.get("a"))?.text, { onHeader }))).toBe(
      "1",
    );
    await bench.settled(client.transact((tx) => tx.put("a", "2"), { onHeader }));
    expect(headers).toEqual([2, 3]);
    expect(bench.cluster.keys).toHaveLength(2);
  });

  it("passes on what its function throws, and writes nothing", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const failing = client.transact((tx) => {
      tx.put("a", "1");
      throw new RangeError("no");
    });
    await expect(bench.settled(failing)).rejects.toBeInstanceOf(RangeError);
    expect(bench.cluster.keys).toEqual([]);
  });

  it("refuses writes after its function has returned", async () => {
    const bench = new RecipeBench();
    let late: Transaction | undefined;
    await bench.settled(bench.client("a").transact((tx) => void (late = tx)));
    expect(() => late!.put("a", "1")).toThrow("its function must await everything that it starts");
  });

  it("writes nothing if its function doesn't await a read", async () => {
    const bench = new RecipeBench();
    const later: unknown[] = [];
    const forgetful = bench.client("a").transact((tx) => {
      tx.put("a", "1");
      const unawaited = tx.get("b").then(() => tx.put("b", "2"));
      unawaited.catch((error: unknown) => later.push(error));
    });
    await expect(bench.settled(forgetful)).rejects.toMatchObject({ code: "FAILED_PRECONDITION" });
    await bench.pass(10);
    expect([bench.cluster.keys, later.length]).toEqual([[], 1]);
  });

  it("goes on after its markers and their leases were deleted", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await bench.settled(client.transact(increment));
    await bench.settled(client.deleteRange(everyKey()));
    expect(await bench.settled(client.transact(increment))).toBe(1);
    for (const lease of bench.cluster.leases) bench.cluster.revoke(lease);
    expect(await bench.settled(client.transact(increment))).toBe(2);
    const withoutLease = client.transact((tx) => tx.put("a", "1", { lease: 77n }));
    await expect(bench.settled(withoutLease)).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  it("leaves no markers behind", async () => {
    const bench = new RecipeBench();
    await bench.settled(bench.client("a").transact(increment));
    bench.time.advance(60_001);
    expect([bench.cluster.keys, bench.cluster.leases]).toEqual([["counter"], []]);
  });

  it("ends with its signal, and says whether the write may have happened", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await expect(client.transact(undefined as never)).rejects.toThrow("needs a function");
    const never = client.transact(increment, { signal: AbortSignal.abort() });
    await expect(bench.settled(never)).rejects.toMatchObject({ code: "CANCELLED", outcome: "definite" });
    const abort = new AbortController();
    const unanswered = client.transact(
      async (tx) => {
        await increment(tx);
        bench.cluster.unanswered = 100;
      },
      { signal: abort.signal },
    );
    bench.time.setTimer(500, () => abort.abort());
    await expect(bench.settled(unanswered)).rejects.toMatchObject({ code: "CANCELLED", outcome: "unknown" });
  });

  it("reads again in time after an outage that has taken most of its budget", async () => {
    const bench = new RecipeBench();
    bench.cluster.unanswered = 1000;
    const counted = bench.client("a").transact(increment, { timeoutMs: 30_000 });
    await bench.pass(20_000);
    bench.cluster.unanswered = 0;
    expect(await bench.settled(counted)).toBe(1);
  });

  it("gives up when nobody answers any more", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const unanswered = client.transact(async (tx) => {
      await increment(tx);
      bench.cluster.unanswered = 100;
    });
    await expect(bench.settled(unanswered)).rejects.toMatchObject({ outcome: "unknown" });
    bench.network.faults.cut("a", "cluster");
    await expect(bench.settled(client.transact(increment, { timeoutMs: 3000 }))).rejects.toMatchObject({
      code: "DEADLINE_EXCEEDED",
      outcome: "definite",
    });
  });
});
