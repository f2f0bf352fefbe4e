import { randomInteger } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { sendHealMessage } from "../../services/raft-node/src/healing/query-leader";
import { encodeHealMessage } from "../../services/raft-node/src/healing/heal-messages";
import { HealingCluster, SPARE_AFTER_MS, type HealingClusterOptions } from "./healing-cluster";
import type { HealingHost, Volume } from "./healing-host";

const SEEDS = Array.from({ length: Number(process.env["QUORATE_SEEDS"] ?? 4) }, (_, index) => index + 1);
const ROUNDS = 3;

async function startCluster(options: HealingClusterOptions): Promise<HealingCluster> {
  const cluster = new HealingCluster(options);
  await cluster.healed();
  return cluster;
}

/**
 * Restarts a host with another volume.
 *
 * @returns The former one.
 */
function mount(host: HealingHost, volume: Volume = {}): Volume {
  const former = host.volume;
  host.crash();
  host.volume = volume;
  host.start();
  return former;
}

function followers(cluster: HealingCluster): HealingHost[] {
  return cluster.voters.filter((host) => host !== cluster.leader);
}

/** Crashes and partitions, also of the leader and of the member that heals. They all end. */
async function injectFaults(cluster: HealingCluster, healing: HealingHost): Promise<void> {
  const { prng, hosts, network } = cluster;
  const any = (): HealingHost => hosts[randomInteger(prng, 0, hosts.length - 1)]!;
  for (let left = randomInteger(prng, 0, 4); left > 0; left -= 1) {
    const { membership } = cluster;
    // Half of the faults come right after a step of the healing.
    const isAfterHealingStep = randomInteger(prng, 0, 1) === 0;
    for (
      let wait = randomInteger(prng, 1, 160);
      wait > 0 && !(isAfterHealingStep && cluster.membership !== membership);
      wait -= 1
    )
      await cluster.advance(50);
    const victim = [healing, cluster.leader ?? any(), any()][randomInteger(prng, 0, 2)]!;
    const fault = randomInteger(prng, 0, 2);
    if (fault === 0) for (const other of hosts) network.faults.cut(victim.name, other.name);
    else if (fault === 1) network.faults.cutOneWay(victim.name, any().name);
    else victim.crash();
    await cluster.advance(
      randomInteger(prng, 0, 1) === 0 ? 100 : randomInteger(prng, 500, 2 * SPARE_AFTER_MS),
    );
    network.faults.clear();
    victim.start();
  }
}

describe("a simulated cluster that heals", () => {
  it.each(SEEDS)(
    "loses nothing and ends with all voters, with seed %d",
    async (seed) => {
      const cluster = await startCluster({ seed, voters: seed % 4 === 3 ? 5 : 3 });
      if (seed % 3 === 0) cluster.addHost("spare", "spare");
      await cluster.healed();
      for (let round = 0; round < ROUNDS; round += 1) {
        const host = cluster.hosts[randomInteger(cluster.prng, 0, cluster.hosts.length - 1)]!;
        const former = mount(host);
        await injectFaults(cluster, host);
        // The volume had only failed to mount. Its return hides the new one, which is a second loss if that
        // votes already.
        if (
          randomInteger(cluster.prng, 0, 3) === 0 &&
          (cluster.isFullyHealthy || !cluster.voters.includes(host))
        ) {
          const wasWhole = cluster.isFullyHealthy;
          const isListed = cluster.membership!.members.some(({ id }) => id === former.id);
          if (wasWhole || (isListed && cluster.membership!.configuration.outgoing.length === 0))
            mount(host, former);
        }
        await cluster.healed();
      }
      await cluster.expectNothingLost();
    },
    60_000,
  );

  it("keeps a member that only the leader can't hear, despite a spare and a second process of its name", async () => {
    const cluster = await startCluster({ seed: 1, voters: 3 });
    cluster.addHost("spare", "spare");
    await cluster.healed();
    const before = cluster.membership;
    const [{ name }] = followers(cluster) as [HealingHost];
    cluster.network.faults.cut(cluster.leader!.name, name);
    const twin = cluster.addHost(name, "return", "twin");
    await cluster.advance(2 * SPARE_AFTER_MS);

    expect(twin.verdict).toEqual({ kind: "wait", why: expect.stringContaining("still answers") as string });
    expect(cluster.membership).toStrictEqual(before);
  });

  it("lets a spare take the place of a silent voter, which comes back as a spare", async () => {
    const cluster = await startCluster({ seed: 2, voters: 3 });
    const spare = cluster.addHost("spare", "spare");
    await cluster.healed();
    const unresponsive = cluster.leader!;
    unresponsive.crash();
    await cluster.advance(SPARE_AFTER_MS);
    expect(cluster.voters).not.toContain(spare);
    await cluster.until("the spare votes", () => cluster.voters.includes(spare));
    unresponsive.start();
    await cluster.healed();

    expect(cluster.membership!.members.filter(({ standing }) => standing === "spare")).toMatchObject([
      { name: unresponsive.name },
    ]);
    await cluster.expectNothingLost();
  });

  // A voter would learn of its removal when it asks for votes. A spare never asks.
  it("admits a spare again that comes back with the volume of a replaced id", async () => {
    const cluster = await startCluster({ seed: 2, voters: 3 });
    const spare = cluster.addHost("spare", "spare");
    await cluster.healed();
    const replacedId = spare.member!.id;
    const former = mount(spare);
    await cluster.healed();
    mount(spare, former);
    await cluster.healed();

    expect(spare.member!.id).not.toBe(replacedId);
    expect(cluster.membership!.members.filter(({ standing }) => standing === "spare")).toMatchObject([
      { id: spare.member!.id },
    ]);
  });

  it("lets a spare take the place of a voter whose disk hangs", async () => {
    const cluster = await startCluster({ seed: 2, voters: 3 });
    const spare = cluster.addHost("spare", "spare");
    await cluster.healed();
    const [hanging] = followers(cluster) as [HealingHost];
    cluster.hangingDisks.add(hanging.name);
    await cluster.until("the spare votes", () => cluster.voters.includes(spare));

    expect(cluster.voters).not.toContain(hanging);
  });

  it("lets a machine with a new name replace a dead voter, although another cluster answers under that id", async () => {
    const cluster = await startCluster({ seed: 2, voters: 3 });
    const [dead] = followers(cluster) as [HealingHost];
    dead.crash();
    const transport = cluster.network.connect("other");
    const subjects = new Subjects(parseClusterName("sim"));
    const history = { clusterId: 0xc2n };
    const report = {
      kind: "report",
      history,
      incarnation: 1,
      applied: 1,
      isServing: true,
      answering: [],
      ...{ isStuck: false, leaderPriority: 1, hasRun: {} },
    } as const;
    transport.subscribe(subjects.bootstrap(dead.member!.id), ({ reply }) =>
      transport.publish(reply!, encodeHealMessage(report)),
    );
    // Only the witness hears the other cluster, and would keep the dead voter.
    cluster.network.faults.cut(cluster.leader!.name, "other");
    const surveyResponse = sendHealMessage(
      followers(cluster)[1]!.member!.id,
      { kind: "survey", history, about: [] },
      1000,
      {
        transport,
        subjects,
      },
    );
    const fresh = cluster.addHost("n4", "voter");
    await cluster.until("the new machine votes", () => cluster.voters.includes(fresh));

    expect(cluster.voters).not.toContain(dead);
    expect(await surveyResponse).toBeUndefined();
  });

  it("grows by a machine that joins while a voter restarts", async () => {
    const cluster = await startCluster({ seed: 2, voters: 3 });
    const [restarting] = followers(cluster) as [HealingHost];
    restarting.crash();
    cluster.size = 4;
    cluster.addHost("n4", "voter");
    await cluster.advance(SPARE_AFTER_MS - 1000);
    restarting.start();
    await cluster.healed();

    expect(cluster.voters).toHaveLength(4);
  });

  it("grows by members that join at once", async () => {
    const cluster = await startCluster({ seed: 3, voters: 1 });
    cluster.size = 3;
    for (const name of ["n2", "n3"]) cluster.addHost(name, "voter");
    await cluster.healed();

    expect(cluster.voters).toHaveLength(3);
  });

  it("waits with two of three wiped, and says why", async () => {
    const cluster = await startCluster({ seed: 4, voters: 3 });
    const before = cluster.membership;
    const wiped = followers(cluster);
    for (const host of wiped) mount(host);
    await cluster.advance(15_000);

    expect(wiped.map(({ verdict }) => verdict)).toEqual(
      Array(2).fill({ kind: "wait", why: expect.stringContaining("no leader") as string }),
    );
    expect(cluster.membership).toBe(before);
  });

  it("stops replacing the same member, also after all have restarted", async () => {
    const cluster = await startCluster({ seed: 5, voters: 3, perHourMax: 1 });
    const [host] = followers(cluster) as [HealingHost];
    mount(host);
    await cluster.healed();
    for (const other of cluster.hosts) mount(other, other === host ? {} : other.volume);
    await cluster.advance(15_000);

    expect(host.verdict).toEqual({
      kind: "wait",
      why: expect.stringContaining("--auto-heal-limit") as string,
    });
    expect(cluster.leader!.member!.node!.status().healing).toContain("--auto-heal-limit");
  });
});
