import { RecipeBench } from "../../testing/recipe-bench";

describe("a key with a time to live", () => {
  it("lives that long after its last write, and up to a tenth longer", async () => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    await bench.settled(client.put("k", "1", { ttlSeconds: 10 }));
    await bench.pass(9_000);
    await bench.settled(client.update("k", "2", 2, { ttlSeconds: 10 }));
    await bench.pass(9_900);
    expect(bench.cluster.keys).toEqual(["k"]);
    await bench.pass(1_200);
    expect(bench.cluster.keys).toEqual([]);
    expect(bench.cluster.leases).toEqual([]);
  });

  it("stays for good after a put without one", async () => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    await bench.settled(client.create("k", "1", { ttlSeconds: 2 }));
    await bench.settled(client.put("k", "2"));
    await bench.pass(4_000);
    expect(bench.cluster.keys).toEqual(["k"]);
  });

  it("shares its lease with keys that are written shortly after it", async () => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    const names = Array.from({ length: 1001 }, (_, at) => `k${at}`);
    const write = (key: string): Promise<unknown> => client.put(key, "", { ttlSeconds: 100 });
    await bench.settled(Promise.all(names.map(write)));
    expect(bench.cluster.leases).toHaveLength(2); // 1000 keys for each
    await bench.settled(client.namespace("more/").put("k", "", { ttlSeconds: 100 }));
    expect(bench.cluster.leases).toHaveLength(2);
    await bench.pass(10_100);
    await bench.settled(write("late"));
    expect(bench.cluster.leases).toHaveLength(3);
  });

  it("gets another lease if somebody revoked the shared one", async () => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    await bench.settled(client.put("a", "", { ttlSeconds: 100 }));
    bench.cluster.revoke(bench.cluster.leases[0]!);
    await bench.settled(client.put("b", "", { ttlSeconds: 100 }));
    expect(bench.cluster.keys).toEqual(["b"]);
  });

  it("leaves nothing behind if the write fails", async () => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    await bench.settled(client.put("k", "1"));
    const refused = bench.settled(client.create("k", "2", { ttlSeconds: 2 }));
    await expect(refused).rejects.toMatchObject({ code: "ALREADY_EXISTS" });
    await bench.pass(4_000);
    expect(bench.cluster.leases).toEqual([]);
    expect((await bench.settled(client.get("k")))?.text).toBe("1");
  });

  it("has one deadline for the lease and the write", async () => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    await bench.settled(client.put("a", "", { ttlSeconds: 100 }));
    bench.cluster.unanswered = 1;
    const started = bench.time.now();
    const write = bench.settled(client.put("b", "", { ttlSeconds: 100, timeoutMs: 50 }));
    await expect(write).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED", outcome: "unknown" });
    expect(bench.time.now() - started).toBeLessThan(60);
  });
});
