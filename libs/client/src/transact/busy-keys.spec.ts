import { randomInteger, seededPrng } from "@quorate/base";
import { prefix } from "../values/key-range";
import type { QuorateClient } from "../quorate-client";
import { RecipeBench } from "../../testing/recipe-bench";
import type { Transaction } from "./transaction-scope";

/** A cluster whose messages take 1 to 3 ms, and a count of the functions that have run. */
class BusyBench extends RecipeBench {
  runs = 0;

  constructor() {
    super();
    this.network.faults.setEverywhere({ delayMs: { min: 1, max: 3 } });
  }

  clients(count: number): QuorateClient[] {
    const random = seededPrng(count);
    const randomId = (): bigint => BigInt(randomInteger(random, 0, 2 ** 31));
    return times(count, (at) => this.client(`client${at}`, { randomId }));
  }

  readonly increment = async (tx: Transaction, key = "n"): Promise<number> => {
    this.runs += 1;
    const next = Number((await tx.get(key))?.text ?? 0) + 1;
    tx.put(key, `${next}`);
    return next;
  };

  after(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.setTimer(ms, resolve));
  }

  async timed(work: Promise<unknown>): Promise<number> {
    const start = this.time.now();
    await this.settled(work);
    return this.time.now() - start;
  }

  get reservations(): string[] {
    return this.cluster.keys.filter((key) => key.includes("/reserved/"));
  }
}

function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

describe("calls of one client that meet on a key", () => {
  it("run once each, in their order, also through a namespace", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const app = client!.namespace("app/");
    const calls = times(200, (at) =>
      at % 2 === 0 ? app.transact(bench.increment) : client!.transact((tx) => bench.increment(tx, "app/n")),
    );
    expect(await bench.settled(Promise.all(calls))).toEqual(times(200, (at) => at + 1));
    expect(bench.runs).toBeLessThan(210);
  });

  it("run about twice if they change several keys, in any order", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const move = (from: number, to: number): Promise<void> =>
      client!.transact(async (tx) => {
        await bench.increment(tx, `account${from}`);
        await bench.increment(tx, `account${to}`);
      });
    await bench.settled(Promise.all(times(60, (at) => move(at % 3, (at + 1 + (at % 2)) % 3))));
    expect(bench.runs / 2).toBeLessThanOrEqual(2 * 60);
    const { keyValues } = await bench.settled(client!.range(prefix("account")));
    expect(keyValues.reduce((sum, { text }) => sum + Number(text), 0)).toBe(120);
  });

  it("take turns for a range in which they create keys", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const append = async (tx: Transaction): Promise<void> => {
      bench.runs += 1;
      tx.put(`list/${(await tx.range(prefix("list/"))).length}`, "");
    };
    await bench.settled(Promise.all(times(30, () => client!.transact(append))));
    expect(bench.cluster.keys.filter((key) => key.startsWith("list/"))).toHaveLength(30);
    expect(bench.runs).toBeLessThan(40);
  });

  it("don't wait for each other if they only read it, even just after a write", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const reader = (at: number): Promise<number> =>
      client!.transact(async (tx) => (await tx.get("n"), bench.increment(tx, `own${at}`)));
    const calls = [client!.transact(bench.increment), ...times(100, reader)];
    expect(await bench.timed(Promise.all(calls))).toBeLessThan(100);
  });

  it("go on if the one whose turn it is waits for them", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const nesting = async (tx: Transaction): Promise<unknown> => {
      await bench.increment(tx);
      return client!.transact(async (inner) => (await inner.get("n"))?.text);
    };
    const calls = Promise.all([client!.transact(bench.increment), client!.transact(nesting)]);
    expect(await bench.timed(calls)).toBeLessThan(1100);
    expect(await calls).toEqual([1, "1"]);
  });

  it("go on if one of them throws or is aborted", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const abort = new AbortController();
    const calls = Promise.allSettled([
      client!.transact(bench.increment, { onHeader: () => abort.abort() }),
      client!.transact(async (tx) => Promise.reject(new RangeError(`${await bench.increment(tx)}`))),
      client!.transact(bench.increment, { signal: abort.signal }),
      client!.transact(bench.increment),
    ]);
    expect(await bench.timed(calls)).toBeLessThan(100);
    expect(await calls).toMatchObject([
      { value: 1 },
      { reason: { message: "2" } },
      { reason: { code: "CANCELLED", outcome: "definite" } },
      { value: 2 },
    ]);
  });

  it("don't give up while their line moves", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const slow = async (tx: Transaction): Promise<void> => {
      await bench.increment(tx);
      await bench.after(900);
    };
    const line = Promise.all(times(36, () => client!.transact(slow)));
    expect(await bench.timed(line)).toBeGreaterThan(32_000);
  });

  it("wait no longer than their own time", async () => {
    const bench = new BusyBench();
    const [client] = bench.clients(1);
    const line = Promise.all(times(100, () => client!.transact(bench.increment)));
    const hurried = client!.transact(bench.increment, { timeoutMs: 50 }).catch(() => {});
    expect(await bench.timed(hurried)).toBeLessThan(80);
    await bench.settled(line);
  });
});

describe("clients that meet on a key", () => {
  it.each([
    [20, 1],
    [20, 10],
    [20, 50],
    [100, 2],
  ])("need under 5 attempts for an increment: %i clients with %i calls", async (count, calls) => {
    const bench = new BusyBench();
    const all = bench
      .clients(count)
      .flatMap((client) => times(calls, () => client.transact(bench.increment)));
    await bench.settled(Promise.all(all));
    expect(Math.max(...(await Promise.all(all)))).toBe(count * calls);
    expect(bench.runs / all.length).toBeLessThan(5);
  });

  it.each([
    [20, 1],
    [20, 10],
    [100, 2],
  ])("need under 6 if each has won elsewhere before: %i clients with %i calls", async (count, calls) => {
    const bench = new BusyBench();
    const clients = bench.clients(count);
    await bench.settled(Promise.all(clients.map((one, at) => one.transact((tx) => tx.put(`own${at}`, "")))));
    const all = clients.flatMap((client) => times(calls, () => client.transact(bench.increment)));
    expect(Math.max(...(await bench.settled(Promise.all(all))))).toBe(count * calls);
    expect(bench.runs / all.length).toBeLessThan(6);
  });

  it("all get their share", async () => {
    const bench = new BusyBench();
    const shares = await bench.settled(
      Promise.all(
        bench.clients(20).map(async (client) => {
          let share = 0;
          for (; bench.time.now() < 10_000; share += 1) await client.transact(bench.increment);
          return share;
        }),
      ),
    );
    const all = shares.reduce((sum, share) => sum + share);
    expect(Math.min(...shares)).toBeGreaterThan(all / 20 / 3);
  });

  it.each([
    ["changes the key", "n"],
    ["only reads the key", "copy"],
  ])("let a slow function win that %s", async (_name, written) => {
    const bench = new BusyBench();
    const [slow, ...fast] = bench.clients(4);
    let isDone = false;
    const others = fast.map(async (client) => {
      while (!isDone) await client.transact(bench.increment);
    });
    const call = slow!.transact(async (tx) => {
      const found = await tx.get("n");
      await bench.after(200);
      tx.put(written, found?.text ?? "0");
    });
    try {
      expect(await bench.timed(call)).toBeLessThan(4000);
    } finally {
      isDone = true;
      await bench.settled(Promise.all(others));
    }
  });

  it("wait only once for the reservation of a call that has ended", async () => {
    const bench = new BusyBench();
    const [loser, other] = bench.clients(2);
    const losing = loser!.transact(async (tx) => {
      if (bench.reservations.length > 0) throw new RangeError("gone");
      await bench.increment(tx);
      await bench.after(300);
      await other!.put("n", "0");
    });
    await expect(bench.settled(losing)).rejects.toThrow("gone");
    expect(await bench.settled(other!.transact(bench.increment, { attemptsMax: 1 }))).toBe(1);
    const waitedMs = await bench.timed(other!.transact(bench.increment));
    expect([waitedMs > 600, waitedMs < 700, bench.reservations]).toEqual([true, true, []]);
  });
});
