import { VirtualTime } from "@quorate/base";
import { RecipeBench } from "../../testing/recipe-bench";
import { QuorateError, type QuorateErrorCode } from "../errors";
import type { Failure } from "../failure";
import { prefix } from "../values/key-range";
import { ExpiringLeases } from "./expiring-leases";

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

describe("a key that expires, and is changed", () => {
  const bench = new RecipeBench();
  const client = bench.client("writer");
  const bucket = client.bucket("b/", { parse: (value: unknown) => value });
  type Options = { keepTtl?: boolean; ttlSeconds?: number };
  const leaseOf = async (key: string): Promise<bigint> => (await bench.settled(client.get(key)))!.lease;
  const ways: Record<string, (revision: number, options: Options) => Promise<unknown>> = {
    update: (revision, options) => client.update("b/k", "2", revision, options),
    "bucket.update": (revision, options) => bucket.update("k", 2, revision, options),
    transact: (_revision, options) =>
      client.transact(async (tx) => tx.put("b/k", (await tx.get("b/k"))!.text, options)),
    "transact with a range, and two puts": (_revision, options) =>
      client.transact(async (tx) => {
        await tx.range(prefix("b/"));
        tx.put("b/k", "2");
        tx.put("b/k", "3", options);
      }),
    "bucket.in(tx)": (_revision, options) =>
      client.transact(async (tx) => bucket.in(tx).put("k", await bucket.in(tx).get("k"), options)),
  };

  it.each(Object.entries(ways))("keeps its TTL in %s, unless told otherwise", async (_name, change) => {
    const leasesAround = async (ttlSeconds: number | undefined, options: Options): Promise<bigint[]> => {
      const { revision } = await bench.settled(client.put("b/k", "1", { ttlSeconds }));
      const before = await leaseOf("b/k");
      await bench.settled(change(revision, options));
      return [before, await leaseOf("b/k")];
    };
    const [lease, kept] = await leasesAround(600, {});
    expect([lease === 0n, kept]).toEqual([false, lease]);
    expect(await leasesAround(600, { keepTtl: false })).toEqual([lease, 0n]);
    expect([0n, lease]).not.toContain((await leasesAround(600, { ttlSeconds: 60 }))[1]);
    expect(await leasesAround(undefined, {})).toEqual([0n, 0n]);
  });

  it("has no TTL if the function has deleted it first", async () => {
    await bench.settled(client.put("anew", "1", { ttlSeconds: 600 }));
    const anew = client.transact(async (tx) => {
      await tx.get("anew");
      tx.delete("anew");
      tx.put("anew", "2");
    });
    await bench.settled(anew);
    expect(await leaseOf("anew")).toBe(0n);
  });
});

describe("a lease that keys with a TTL share", () => {
  it("can't be renewed or revoked, also by another client, and touch prolongs one key", async () => {
    const bench = new RecipeBench();
    const [writer, other] = [bench.client("writer"), bench.client("other")];
    await bench.settled(Promise.all(["a", "b"].map((key) => writer.put(key, key, { ttlSeconds: 2 }))));
    const { lease } = (await bench.settled(other.get("a")))!;
    await expect(other.revokeLease(lease)).rejects.toThrow("Delete the key");
    await expect(other.keepAliveOnce(lease)).rejects.toThrow("touch(key, ttlSeconds)");
    await bench.settled(other.touch("a", 4));
    await bench.pass(3100);
    expect(bench.cluster.keys).toEqual(["a"]);
    expect((await bench.settled(other.get("a")))?.text).toBe("a");
    await expect(bench.settled(other.touch("b", 4))).rejects.toMatchObject({ code: "NOT_FOUND" });
    await expect(other.touch("a", undefined as never)).rejects.toThrow("seconds above 0");
    await bench.pass(2000);
    expect(bench.cluster.keys).toEqual([]);
  });
});

describe("ExpiringLeases", () => {
  const refusal = (code: QuorateErrorCode, failure: Failure): QuorateError =>
    new QuorateError(code, failure, "definite", { failure });

  it("takes another id if one is in use, and another lease if one has a key that the user may not write", async () => {
    let draws = 0n;
    const grant = jest.fn((ttlSeconds: number, id: bigint) => Promise.resolve({ id, ttlSeconds }));
    grant.mockRejectedValueOnce(refusal("FAILED_PRECONDITION", "lease-exists"));
    const leases = new ExpiringLeases(grant as never, () => (draws += 1n), new VirtualTime(), 1000);
    const write = jest.fn(({ lease }: { lease: bigint }) => Promise.resolve(BigInt.asUintN(32, lease)));
    expect(await leases.write({ ttlSeconds: 60 }, write)).toBe(2n);
    write.mockRejectedValueOnce(refusal("PERMISSION_DENIED", "permission-denied"));
    expect(await leases.write({ ttlSeconds: 60 }, write)).toBe(3n);
  });
});
