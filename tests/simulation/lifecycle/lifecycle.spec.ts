import { FIRST_SEED_WITH_SLOW_RECOVERY, FIRST_SEED_WITHOUT_IDS } from "./seed-context";
import { runLifecycleSeed } from "./run-lifecycle-seed";

const SEEDS_PER_TEST = 250;
const FIRST_SEEDS = Array.from({ length: 4 }, (_, index) => 1 + index * SEEDS_PER_TEST);

describe("members whose operator has accidents, and then follows the advice", () => {
  it.each([
    ...FIRST_SEEDS.map((first) => [first, "plain"] as const),
    [1, "sites"] as const,
    [1, "witness"] as const,
    [1, "both"] as const,
    [FIRST_SEED_WITHOUT_IDS, "sites"] as const,
    [FIRST_SEED_WITH_SLOW_RECOVERY, "witness"] as const,
  ])(
    "keep all rules and reach full health, from seed %i on (%s)",
    async (first, topology) => {
      const failures: string[] = [];
      for (let seed = first; seed < first + SEEDS_PER_TEST; seed += 1)
        await runLifecycleSeed(seed, undefined, topology).catch((error: Error) =>
          failures.push(`seed ${seed}: ${error.message}`),
        );
      expect(failures).toEqual([]);
    },
    120_000,
  );

  it.each([
    [36497, "the leader refuses a damaged member whose peer URL another one has"],
    [41434, "a rollback loses the name of a raft-node"],
    [60529, "a first start that broke off returns after its member has run elsewhere"],
    [74600, "a member is forced on the volume of another"],
    [607650356, "a wiped founder's id runs on another machine, and hasn't published itself"],
    [212680900, "a raft-node with a damaged state has another cluster's name in its flags"],
    [812852128, "two members run on swapped volumes, and the entry with the address of one is removed"],
    [446800000, "an old member can hear of a recovery only from a member that has joined by a call"],
    [812844468, "a staging copy could meet a recovery at a voter that --force-new-cluster has left behind"],
    [773562072, "a staging copy could meet such a recovery after it has served for a while"],
    [910017398, "an empty initial member responds under the id of the one member that knows of a lost disk"],
  ])("pass the rare seed %i, in which %s", async (seed) => {
    await expect(runLifecycleSeed(seed)).resolves.toBeUndefined();
  });

  it.each([
    [1285, "a standby has followed a failover, and lacks the end of the source's log"],
    [9687, "a raft-node is forced while it has the order to fail over"],
    [10398, "a member has joined after a failover because the cluster called it"],
    [26279, "the log of the source holds its own removal"],
    [48534, "a member has given way to a failover that a restore replaces"],
    [49271, "a cluster is forced after a failover, and recovered from its backup"],
    [61704, "a replaced member must be added by hand"],
    [95274, "the only two voters swap their volumes, and their flags name only a lost founder"],
    [424097749, "a member of a cancelled recovery is admitted by a restored cluster"],
    [424102317, "a cluster outlives two failovers that it meets at once"],
    [718224681, "a cancelled failover had replaced an earlier one, whose data were set aside"],
    [16076233, "a held rival doesn't know one member of the serving side"],
    [16086137, "a member gives way to one cluster, and is admitted by another"],
    [607649329, "a member of the serving side of a split brain meets a third cluster"],
    [795564989, "a recovery on a swapped volume lists two members at one address"],
    [518752981, "a disk goes back to the middle of a recovery"],
    [106637, "a raft-node without ids in its flags loses its disk under a later id than a founder's"],
  ])("pass the rare seed %i with sites, in which %s", async (seed) => {
    await expect(runLifecycleSeed(seed, undefined, "sites")).resolves.toBeUndefined();
  });

  it.each([
    [111, "a majority of four voters has gone on without the recovered copy"],
    [280, "a member that has joined starts again without its data"],
    [4839, "each half has claimed one object of a joint configuration"],
    [5698, "a member has joined the serving side of a split brain, and the held side doesn't know it"],
    [7723, "a learner is recovered while the witness is open"],
    [627160815, "a copy has followed a recovery, and still lists the former cluster's object"],
    [718228314, "a raft-node follows a recovery, and still has --force-new-cluster"],
    [10933629, "a majority has followed a recovery whose source is lost before it has sent an entry"],
    [10939638, "an empty founder hears a member with its own id"],
    [607631654, "a member is added to a clone, with the address of the original in its flags"],
    [79714, "the clone of a member that was just recovered lacks the first write"],
    [109130458, "the voters go back to before a removal, and a learner doesn't"],
    [446801410, "a member has a leader, and a peer from before a rollback lists it as removed"],
    [770399902, "a staging copy could meet a recovery at a former peer of its original"],
    [1200002070, "a voter writes its last note just after a recovery has begun"],
  ])("pass the rare seed %i with a witness, in which %s", async (seed) => {
    await expect(runLifecycleSeed(seed, undefined, "witness")).resolves.toBeUndefined();
  });

  it.each([
    [1402, "a cancellation is ruled out by a write that the state doesn't show yet"],
    [94933463, "a cluster has outlived one failover, and meets a later one"],
    [94933487, "members join a forced cluster whose predecessor is held"],
    [212699051, "a member joins an unused failover whose rival is held"],
    [212696791, "a gateway follows a cluster that was forced from a failover"],
    [773573019, "a held rival hears members that know different orders of the serving side"],
    [169812571, "an empty member hears the list of a restored cluster, and the leader of the former one"],
    [446782459, "two of three members are left, and one of them is no founder"],
    [116030891, "two copies of one member start at the same moment"],
    [319104027, "a recovery on a swapped volume lists two members with one name and address"],
    [682969515, "a lost member is listed at the address of an empty one"],
    [446784355, "a lost founder has the peer URL of a returning member"],
  ])("pass the rare seed %i with sites and a witness, in which %s", async (seed) => {
    await expect(runLifecycleSeed(seed, undefined, "both")).resolves.toBeUndefined();
  });

  it("do the same in each run of a seed", async () => {
    const traces: string[][] = [[], []];
    for (const trace of traces) await runLifecycleSeed(7, (line) => trace.push(line));
    expect(traces[0]!.length).toBeGreaterThan(20);
    expect(traces[1]).toEqual(traces[0]);
  });
});
