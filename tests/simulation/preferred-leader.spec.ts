// Goal: the leadership goes where the priorities say, and that never costs a write. Method: three real
// members on virtual time.
import { hexId, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { encodeMembershipChangeRequest } from "@quorate/wire";
import { SmallCluster } from "./small-cluster";

const KEY = utf8("k");
const SEEDS = [1, 2, 3, 4];

function clusterWith(seed: number, ...priorities: number[]): SmallCluster {
  const perMember = priorities.map((leaderPriority) => ({ placement: { leaderPriority } }));
  return new SmallCluster(seed, {}, perMember);
}

function moveLeader(cluster: SmallCluster, to: MemberId): void {
  const request = encodeMembershipChangeRequest({
    operation: { kind: "move-leader", to },
    skipHealthCheck: false,
  });
  const subject = cluster.subjects.node(cluster.leader.id, "membership");
  cluster.network
    .connect(`mover-${hexId(to)}`)
    .request(subject, request, { timeoutMs: 3000 }, () => undefined);
}

describe.each(SEEDS)("members with leader priorities (seed %i)", (seed) => {
  it("follow the best member that lives, and fail no write when it comes back", async () => {
    const cluster = clusterWith(seed, 1, 2, 3);
    const best = cluster.members[2]!;
    await cluster.advance(15_000);
    expect(cluster.leader.name).toBe("n3");

    best.crash(false);
    await cluster.advance(4000);
    expect(await cluster.write(100, KEY)).toBe(100);
    expect(cluster.leader.name).toBe("n2");

    best.start();
    await cluster.advance(4000);
    expect(cluster.leader.name).toBe("n2");
    expect(await cluster.write(300, KEY)).toBe(300);
    expect(cluster.leader.name).toBe("n3");
  });

  it("stay where move-leader has put the leadership, until the next election", async () => {
    const cluster = clusterWith(seed, 0, 1, 0);
    const chosen = cluster.members[0]!;
    await cluster.advance(8000);
    expect(cluster.leader.name).toBe("n2");

    moveLeader(cluster, 99n as MemberId); // a typing mistake
    await cluster.advance(500);
    moveLeader(cluster, chosen.id);
    await cluster.advance(30_000);
    expect(cluster.leader.name).toBe("n1");

    chosen.crash(false);
    chosen.start();
    await cluster.advance(20_000);
    expect(cluster.leader.name).toBe("n2");
  });

  it("serve under a leader with priority 0 while no better one lives", async () => {
    const cluster = clusterWith(seed, 0, 0, 1);
    await cluster.advance(8000);
    cluster.members[2]!.crash(false);
    await cluster.advance(4000);
    const { term } = cluster.leader.node!.status();
    expect(await cluster.write(200, KEY)).toBe(200);
    expect(cluster.leader.node!.status().term).toBe(term);
  });
});
