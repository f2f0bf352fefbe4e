import { prefix, type KeyValue, type Transaction } from "../../../../libs/client/src/index";
import { after, bench, client, done, passSeconds, times } from "./fixture";

async function increment(tx: Transaction): Promise<KeyValue | undefined> {
  const found = await tx.get("n");
  tx.put("n", `${Number(found?.text ?? 0) + 1}`);
  return found;
}

describe("transact", () => {
  it("writes at one revision, with the leases that it names", async () => {
    const { id: lease } = await done(client.grantLease(60));
    let revision = 0;
    const write = (tx: Transaction): void => (tx.put("k/1", "", { lease }), tx.put("k/2", ""));
    await done(client.transact(write, { onHeader: (header) => (revision = header.revision) }));
    expect((await done(client.range(prefix("k/")))).keyValues).toMatchObject([
      { modRevision: revision, lease },
      { modRevision: revision, lease: 0n },
    ]);
  });

  it("shows the function its own write, with the revisions and the version 0", async () => {
    await done(client.put("k", "old"));
    const seen = await done(client.transact((tx) => (tx.put("k", "mine"), tx.get("k"))));
    expect(seen).toMatchObject({ text: "mine", createRevision: 0, modRevision: 0, version: 0 });
  });

  it("shows the function one revision, although others write between its reads", async () => {
    await done(client.put("b", "old"));
    const read = client.transact(async (tx) => {
      await tx.get("a");
      await client.put("b", "new");
      return [(await tx.get("b"))?.text, (await tx.range(prefix("b")))[0]?.text];
    });
    expect(await done(read)).toEqual(["old", "old"]);
  });

  it("gives up with ABORTED after 30 s by default, and no plain write waits for it", async () => {
    const other = bench.client("other");
    let longestPutMs = 0;
    const losing = client.transact(async (tx) => {
      await increment(tx);
      await after(300);
      const from = bench.time.now();
      await other.put("n", "0");
      longestPutMs = Math.max(longestPutMs, bench.time.now() - from);
    });
    await expect(done(losing)).rejects.toMatchObject({ code: "ABORTED", outcome: "definite" });
    expect(Math.round(bench.time.now() / 1000)).toBe(30);
    expect(longestPutMs).toBeLessThan(50);
  });

  it("of a client that has died holds up others for at most 5 s, and leaves no key after two minutes", async () => {
    const dying = bench.client("dying");
    let losses = 0;
    const died = new Promise<void>((resolve) => {
      const lose = async (tx: Transaction): Promise<void> => {
        if (losses === 4) return (bench.network.crash("dying"), resolve());
        await increment(tx);
        await after(4000);
        await client.put("n", `${(losses += 1)}`);
      };
      void dying.transact(lose);
    });
    await done(died);
    const diedAt = bench.time.now();
    await done(client.transact(increment));
    expect(bench.time.now() - diedAt).toBeLessThan(5100);
    await passSeconds(120);
    expect(bench.cluster.keys).toEqual(["n"]);
  });
});

// A function may also run on a forecast, but no call ends with such a run.
describe("a call on a busy key", () => {
  beforeEach(async () => {
    bench.network.faults.setEverywhere({ delayMs: { min: 20, max: 20 } });
    await done(client.put("n", "0"));
  });

  it("ends with the modRevision of the put that wrote the key", async () => {
    const run = async (tx: Transaction): Promise<number> => (await increment(tx))!.modRevision;
    const revisions = await done(Promise.all(times(20, () => client.transact(run))));
    expect(revisions).not.toContain(0);
  });

  it("ends only with values that the store has had at some revision", async () => {
    const append = (name: number) => async (tx: Transaction) => {
      const { text } = (await tx.get("n"))!;
      tx.put("n", `${text} ${name}`);
      return text;
    };
    const rival = bench.client("rival");
    const puts = times(10, (at) => after(290 * at).then(() => rival.put("n", `rival${at}`)));
    const [seen] = await done(
      Promise.all([Promise.all(times(100, (at) => client.transact(append(at)))), ...puts]),
    );
    const { revision: newest } = await done(client.range("n"));
    const stored = await done(Promise.all(times(newest, (at) => client.get("n", { revision: at + 1 }))));
    expect(seen.filter((text) => !stored.some((version) => version?.text === text)).slice(0, 3)).toEqual([]);
  });
});
