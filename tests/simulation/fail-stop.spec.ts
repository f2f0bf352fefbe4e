import { SmallCluster } from "./small-cluster";

const CASES = [1, 2, 3, 4].flatMap((seed) =>
  (["leader", "follower"] as const).flatMap((role) =>
    [true, false].map((firstReaches) => [seed, role, firstReaches] as const),
  ),
);

describe("a simulated member that can't write its log", () => {
  it.each(CASES)(
    "ends at once, and nothing that was acknowledged is lost (seed %d, the %s, the failed batch on disk: %s)",
    async (seed, role, firstReaches) => {
      const cluster = new SmallCluster(seed);
      await cluster.advance(4000);
      const before = cluster.writeMany("before/", 20);
      await cluster.advance(500);
      const victim = role === "leader" ? cluster.leader : cluster.followers[0]!;
      const meanwhile = cluster.writeMany("meanwhile/", 20);
      victim.disks.failWrites("log", firstReaches);
      await cluster.advance(4000);
      expect(victim.running).toBe(false);
      expect(before.size).toBe(20);
      const after = cluster.writeMany("after/", 20);
      await cluster.advance(4000);
      expect(after.size).toBe(20); // the other members continued

      victim.start();
      await cluster.advance(4000);
      for (const [prefix, acknowledged] of [
        ["before/", before],
        ["meanwhile/", meanwhile],
        ["after/", after],
      ] as const) {
        const stored = await cluster.keys(prefix);
        expect([...acknowledged].filter((key) => !stored.has(key))).toEqual([]);
      }
      expect(new Set(cluster.effectHashes).size).toBe(1);
      expect(cluster.effectHashes).toHaveLength(3);
    },
    60_000,
  );

  it("stops a whole cluster if all disks fail, until they are repaired", async () => {
    const cluster = new SmallCluster(5);
    await cluster.advance(4000);
    for (const member of cluster.members) member.disks.failWrites("log", true);
    const acknowledged = cluster.writeMany("key/", 20);
    await cluster.advance(4000);
    expect(acknowledged.size).toBe(0);
    for (const member of cluster.members) if (!member.running) member.start();
    await cluster.advance(6000);
    const later = cluster.writeMany("later/", 1);
    await cluster.advance(4000);
    expect(later.size).toBe(1);
    expect(await cluster.keys("later/")).toEqual(later);
  }, 60_000);
});
