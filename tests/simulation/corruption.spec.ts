import { utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { MemoryStore } from "../../libs/witness/testing/memory-store";
import type { SimulatedMember } from "./simulated-member";
import { SmallCluster } from "./small-cluster";

const SEEDS = [1, 2, 3, 4, 5, 6];
const KEY = utf8("planted");

describe("a simulated member with a state that its log does not explain", () => {
  it.each(SEEDS.flatMap((seed) => [[seed, "follower"] as const, [seed, "leader"] as const]))(
    "is fenced while the others go on, and is sound again without its state (seed %d, the %s)",
    async (seed, role) => {
      const cluster = new SmallCluster(seed);
      expect(await cluster.write(20, KEY)).toBe(20);
      const victim = role === "leader" ? cluster.leader : cluster.followers[0]!;
      victim.corruptRow("latest", KEY, undefined); // the next put then creates the key on this member only
      expect(await cluster.write(10, KEY)).toBeGreaterThanOrEqual(role === "leader" ? 5 : 10);

      expect([...cluster.fenced]).toEqual([[victim, expect.stringMatching(/effect hashes are not equal/)]]);
      expect(victim.running).toBe(false);
      expect(cluster.alarms).toEqual([[victim.id], [victim.id]]);
      expect(await cluster.write(10, KEY)).toBe(10);

      victim.crash(false, true); // as the recovery does: its state is removed
      victim.start();
      await cluster.advance(5000);
      expect(cluster.alarms).toEqual([[], [], []]);
      expect(new Set(cluster.effectHashes).size).toBe(1);
      expect(cluster.fenced.size).toBe(1);
    },
    60_000,
  );

  it.each(SEEDS.slice(0, 2))(
    "is found by the hash of its key-values if nothing is applied to the wrong ones (seed %d)",
    async (seed) => {
      const cluster = new SmallCluster(seed, { corruptCheckMs: 4000 });
      const other = utf8("other");
      expect(await cluster.write(3, other)).toBe(3);
      expect(await cluster.write(2, KEY)).toBe(2);
      const [victim] = cluster.followers as [SimulatedMember];
      victim.corruptRow("latest", other, undefined);
      expect(await cluster.write(3, KEY)).toBe(3);
      await cluster.advance(6000);
      expect([...cluster.fenced]).toEqual([[victim, expect.stringMatching(/key-values differ/)]]);
      expect(cluster.alarms).toEqual([[victim.id], [victim.id]]);
    },
    60_000,
  );

  it("is found before it serves, if it compares its state at the start", async () => {
    const cluster = new SmallCluster(1, { initialCorruptCheck: true });
    expect(await cluster.write(5, KEY)).toBe(5);
    const [victim, sound] = cluster.followers as [SimulatedMember, SimulatedMember];
    victim.corruptRow("latest", KEY, undefined);
    for (const member of [victim, sound]) {
      member.crash(false);
      member.start();
    }
    await cluster.advance(25_000);
    expect([...cluster.fenced.keys()]).toEqual([victim]);
    expect(cluster.alarms).toEqual([[victim.id], [victim.id]]);
    expect(await cluster.write(3, KEY)).toBe(3);
  }, 60_000);

  it.each(["leader", "follower"])(
    "stops all writes of two voters, since their witness can't tell that it is the %s",
    async (role) => {
      const store = new MemoryStore();
      let names = 0;
      const cluster = new SmallCluster(1, {
        configuration: { incoming: [11n, 12n] as MemberId[], outgoing: [], learners: [] },
        witness: {
          address: "file:///store",
          access: { open: async () => store, randomName: () => `${(names += 1)}` },
        },
      });
      await cluster.advance(10_000);
      expect(cluster.leader.node!.witness.status?.state).toBe("open");
      expect(await cluster.write(5, KEY)).toBe(5);
      const [leader, follower] = [cluster.leader, cluster.followers[0]!];
      (role === "leader" ? leader : follower).corruptRow("latest", KEY, undefined);
      await cluster.write(1, KEY);
      await cluster.advance(5000);
      expect(cluster.alarms).toEqual([[0n], [0n]]);
      expect(await cluster.write(2, KEY)).toBe(0);
      // A claim makes the leader a quorum, but doesn't make it right.
      follower.crash(false);
      await cluster.advance(15_000);
      expect(leader.node!.witness.status?.state).toBe("claimed");
      expect(await cluster.write(2, KEY)).toBe(0);
      expect(cluster.fenced.size).toBe(0);
    },
  );

  it("stops all writes while it is unknown which members are right, and no longer", async () => {
    const cluster = new SmallCluster(1);
    expect(await cluster.write(5, KEY)).toBe(5);
    const [victim, away] = cluster.followers as [SimulatedMember, SimulatedMember];
    away.crash(false);
    victim.corruptRow("latest", KEY, undefined);
    await cluster.write(1, KEY);
    await cluster.advance(5000);
    expect(cluster.fenced.size).toBe(0);
    expect(cluster.alarms).toEqual([[0n], [0n]]);
    expect(await cluster.write(2, KEY)).toBe(0);
    away.start();
    await cluster.advance(8000);
    expect([...cluster.fenced.keys()]).toEqual([victim]);
    expect(cluster.alarms).toEqual([[victim.id], [victim.id]]);
    expect(await cluster.write(5, KEY)).toBe(5);
  }, 60_000);
});
