// Goal: a switch ends with all votes at one site, and loses nothing, whatever interrupts it. Method: six real
// members on virtual time.
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { standbysOf } from "@quorate/state-machine";
import { encodeMembershipChangeRequest } from "@quorate/wire";
import { HealingCluster } from "./healing-cluster";

const SITES = { n: ["n1", "n2", "n3"], s: ["s1", "s2", "s3"] };
const SEEDS = Array.from({ length: Number(process.env["SWITCH_SEEDS"] ?? 8) }, (_, index) => index + 1);

async function twoSites(seed: number) {
  const placementOf = (name: string) => ({
    site: name[0]!,
    leaderPriority: name === "n2" ? 2 : 1,
    isStandby: name[0] === "s",
  });
  const cluster = new HealingCluster({ seed, voters: 3, placementOf });
  await cluster.healed();
  for (const name of SITES.s) cluster.addHost(name, "standby");
  await cluster.until("three standbys", () => standbysOf(cluster.membership!).length === 3);
  await cluster.advance(3000);
  const operator = cluster.network.connect("operator");
  const order = (site: string): void => {
    const payload = encodeMembershipChangeRequest({
      operation: { kind: "site", site, isFailover: false, dryRun: false },
      skipHealthCheck: false,
    });
    operator.request(
      cluster.subjects.node(cluster.leader!.member!.id, "membership"),
      payload,
      { timeoutMs: 3000 },
      () => undefined,
    );
  };
  return { cluster, order, voters: () => cluster.voters.map(({ name }) => name) };
}

describe("a cluster with a standby site", () => {
  it.each(SEEDS)(
    "finishes or drops each switch that crashes interrupt (seed %i)",
    async (seed) => {
      const { cluster, order, voters } = await twoSites(seed);
      const { prng } = cluster;
      const ends = new Set<string>();
      for (let round = 0; round < 6; round += 1) {
        const leader = cluster.leader!;
        order(voters().includes("n1") ? "s" : "n");
        // A switch takes a few dozen milliseconds here. The first one is left alone.
        for (let ms = round === 0 ? 500 : randomInteger(prng, 0, 60); ms > 0; ms -= 1) {
          cluster.time.advance(1);
          await new Promise((resolve) => setImmediate(resolve));
        }
        const victims = randomPick(prng, [[leader.name], SITES.n, SITES.s]);
        for (const host of cluster.hosts)
          if (victims.includes(host.name) || randomChance(prng, 0.2)) host.crash();
        cluster.time.advance(50 - (cluster.time.now() % 50));
        await cluster.advance(randomPick(prng, [0, 3000]));
        for (const host of cluster.hosts) host.start();
        await cluster.advance(5000);
        await cluster.healed();
        expect([SITES.n, SITES.s]).toContainEqual(voters());
        expect(standbysOf(cluster.membership!)).toHaveLength(3);
        ends.add(voters()[0]!);
      }
      expect(ends).toContain("s1");
      await cluster.expectNothingLost();
    },
    120_000,
  );

  it("gives a standby neither the place of a dead voter, nor a switch while its site is incomplete", async () => {
    const { cluster, order, voters } = await twoSites(1);
    await cluster.until("the preferred leader", () => cluster.leader?.name === "n2");
    await cluster.advance(1000);
    const down = cluster.hosts.filter(({ name }) => ["n1", "s1"].includes(name));
    for (const host of down) host.crash();
    await cluster.advance(20_000);
    order("s");
    await cluster.advance(5000);
    expect(voters()).toEqual(SITES.n);
    const lags = Object.fromEntries(
      Object.values(cluster.leader!.member!.node!.standbys).map(({ name, lag }) => [name, lag!]),
    );
    expect(lags["s1"]!.seconds).toBeGreaterThan(20);
    expect(lags["s1"]!.revisions).toBeGreaterThan(40);
    expect(lags["s2"]!.seconds).toBeLessThan(0.1);

    down[1]!.volume = {};
    for (const host of down) host.start();
    await cluster.healed();
    expect(
      standbysOf(cluster.membership!)
        .map(({ name }) => name)
        .sort(),
    ).toEqual(SITES.s);
    await cluster.expectNothingLost();
  }, 120_000);
});
