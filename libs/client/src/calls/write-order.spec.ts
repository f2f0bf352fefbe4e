import { RecipeBench } from "../../testing/recipe-bench";
import { compare, operation } from "../kv/transaction";
import type { QuorateClient } from "../quorate-client";
import { prefix } from "../values/key-range";

type Write = (client: QuorateClient, value: string) => Promise<unknown>;
const anything = { parse: (value: unknown) => value };

/** Each sets the key `n/k`, and most take longer than a plain put. */
const WRITES: Record<string, Write> = {
  put: (client, value) => client.put("n/k", value),
  "a put with a TTL": (client, value) => client.put("n/k", value, { ttlSeconds: 60 }),
  "a put that keeps a TTL": (client, value) => client.put("n/k", value, { keepTtl: true }),
  "a put with a guard and a TTL": (client, value) =>
    client.put("n/k", value, { guard: compare.missing("absent"), ttlSeconds: 60 }),
  "a large put": (client, value) => client.put("n/k", value.padEnd(600_000)),
  "a put in a namespace": (client, value) => client.namespace("n/").put(Buffer.from("k"), value),
  "a put in a bucket": (client, value) =>
    client.bucket("n/", anything).put("k", Number(value), { ttlSeconds: 9 }),
  txn: (client, value) => client.txn().then(operation.put("n/k", value)).commit(),
};
const LATER: Record<string, [Write, string | undefined]> = {
  put: [WRITES["put"]!, "2"],
  txn: [WRITES["txn"]!, "2"],
  transact: [(client, value) => client.transact((tx) => tx.put("n/k", value)), "2"],
  delete: [(client) => client.delete("n/k"), undefined],
  deleteRange: [(client) => client.deleteRange(prefix("n/")), undefined],
};

describe("the writes of one key", () => {
  it.each(Object.keys(WRITES))("take effect in the order of their calls, after %s", async (first) => {
    const bench = new RecipeBench();
    bench.network.faults.setEverywhere({ delayMs: { min: 1, max: 20 } });
    for (const [name, [write, expected]] of Object.entries(LATER)) {
      const client = bench.client(name);
      await bench.settled(Promise.all([WRITES[first]!(client, "1"), write(client, "2")]));
      expect([name, (await bench.settled(client.get("n/k")))?.text]).toEqual([name, expected]);
    }
  });

  it("share their messages, so that thousands need few round trips", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const puts = Array.from({ length: 5000 }, (_, at) => client.put("k", `${at}`));
    const revisions = (await bench.settled(Promise.all(puts))).map(({ revision }) => revision);
    expect(revisions).toEqual(revisions.map((_, at) => revisions[0]! + at));
    expect(bench.cluster.batches).toBe(5);
  });

  it("wait for a lost one, also behind one that was aborted, while other keys go on", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    bench.cluster.unanswered = 1;
    const lost = client.put("k", "1").catch((error: unknown) => error);
    await bench.pass(5);
    const impatient = client.put("k", "2", { timeoutMs: 50 }).catch((error: unknown) => error);
    const last = client.put("k", "3", { timeoutMs: 5000 });
    await bench.settled(client.put("other", ""));
    expect(await bench.settled(impatient)).toMatchObject({
      outcome: "definite",
      message: expect.stringContaining("an earlier write of the same key") as string,
    });
    await bench.pass(100);
    expect((await bench.settled(client.get("k")))?.text).toBe("1");
    expect(await bench.settled(lost)).toMatchObject({ outcome: "unknown" });
    await bench.settled(last);
    expect((await bench.settled(client.get("k")))?.text).toBe("3");
  });

  it("keep their order among hundreds of deletes of ranges", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const writes = Array.from({ length: 200 }, (_, at) => [
      client.put(`${at}/old`, "", { ttlSeconds: 60 }),
      client.deleteRange(prefix(`${at}/`)),
      client.put(`${at}/new`, ""),
    ]);
    await bench.settled(Promise.all(writes.flat()));
    expect(bench.cluster.keys).toEqual(writes.map((_, at) => `${at}/new`).sort());
  });

  it("are not sent again after a later one has taken effect", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await bench.settled(client.put("k", "0", { ttlSeconds: 60 }));
    bench.cluster.revoke(bench.cluster.leases[0]!);
    const [first, second] = await bench.settled(
      Promise.allSettled([client.put("k", "1", { ttlSeconds: 60 }), client.put("k", "2")]),
    );
    expect([first, second.status]).toMatchObject([
      { reason: { code: "ABORTED", outcome: "definite" } },
      "fulfilled",
    ]);
    expect((await bench.settled(client.get("k")))?.text).toBe("2");
  });
});
