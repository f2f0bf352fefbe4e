// Goal: half of the voters go on with a witness, and nothing is lost whatever fails. Method: real members on
// virtual time.
import { randomChance, randomInteger, randomPick, decodeUtf8 } from "@quorate/base";
import { decodeNodeResponse, encodeMembershipChangeRequest } from "@quorate/wire";
import { HealingCluster } from "./healing-cluster";
import type { HealingHost } from "./healing-host";
import { STORE_FAULTS, STORES } from "./simulated-witness";

const [STORE, OTHER_STORE] = STORES;
const FIRST_SEED = Number(process.env["QUORATE_SEED"] ?? 1);
const SEEDS = Array.from(
  { length: Number(process.env["QUORATE_SEEDS"] ?? 8) },
  (_, index) => FIRST_SEED + index,
);

const witnessReport = ({ member }: HealingHost) => member?.node?.witness.status;
const followerOf = (cluster: HealingCluster): HealingHost =>
  cluster.voters.find((host) => host !== cluster.leader)!;

function untilProtected(cluster: HealingCluster): Promise<void> {
  return cluster.until("an open object that all voters know", () => {
    const object = cluster.membership?.configuration.incomingObject;
    const isOpen = cluster.hosts
      .map(witnessReport)
      .every((report) => report?.state === "open" && report.object === object);
    return cluster.isFullyHealthy && cluster.leader !== undefined && isOpen && cluster.witness.isOpen(object);
  });
}

async function startCluster(seed: number, voters = 2): Promise<HealingCluster> {
  const cluster = new HealingCluster({ seed, voters, witness: STORE });
  await untilProtected(cluster);
  return cluster;
}

/**
 * Sends a request to move the witness to `address`.
 *
 * @returns An object that gets the reason of a refusal, or an empty text, once the leader has decided.
 */
function requestWitnessAddress(cluster: HealingCluster, address: string): { response?: string } {
  const outcome: { response?: string } = {};
  const payload = encodeMembershipChangeRequest({
    operation: { kind: "witness", address },
    skipHealthCheck: false,
  });
  const subject = cluster.subjects.node(cluster.leader!.member!.id, "membership");
  cluster.network
    .connect(`operator${cluster.time.now()}`)
    .request(subject, payload, { timeoutMs: 60_000 }, (result) => {
      const response = result.kind === "answer" ? decodeNodeResponse(result.payload) : undefined;
      if (response?.kind === "results" && response.results[0]?.ok === true)
        outcome.response = decodeUtf8(response.results[0].bytes);
    });
  return outcome;
}

async function setWitnessAddress(cluster: HealingCluster, address: string): Promise<string | undefined> {
  const outcome = requestWitnessAddress(cluster, address);
  await cluster.until("the leader's answer", () => outcome.response !== undefined);
  return outcome.response;
}

async function stop(cluster: HealingCluster, host: HealingHost): Promise<void> {
  let isPrepared = false;
  void host.member!.node!.prepareStop(2000).then(() => (isPrepared = true));
  await cluster.until(`${host.name} to be ready for its stop`, () => isPrepared);
  host.crash();
}

/** Faults that all end, on top of each other. Many come right after a change of the membership. */
async function storm(cluster: HealingCluster): Promise<void> {
  const { prng, hosts, network, witness } = cluster;
  const some = (): HealingHost[] => hosts.filter(() => randomChance(prng, 0.5));
  const faults = [
    () => some().forEach((host) => host.crash()),
    () => some().forEach((host) => host.start()),
    () => some().forEach((host) => host.start()),
    () => some().forEach(({ member }) => member?.pause()),
    () => hosts.forEach(({ member }) => member?.resume()),
    () => randomPick(prng, hosts).member?.hang(randomPick(prng, ["log", "state"] as const)),
    () => void randomPick(prng, hosts).member?.node?.prepareStop(2000),
    () => {
      const side = some();
      const cut = randomPick(prng, ["cut", "cutOneWay"] as const);
      for (const host of side)
        for (const other of hosts) if (!side.includes(other)) network.faults[cut](host.name, other.name);
    },
    () => network.faults.clear(),
    () => some().forEach(({ name }) => witness.faults.set(name, randomPick(prng, STORE_FAULTS))),
    () => witness.faults.clear(),
    () => randomChance(prng, 0.3) && witness.empty(),
    () => cluster.leader && requestWitnessAddress(cluster, randomPick(prng, [STORE, OTHER_STORE])),
  ];
  for (let left = randomInteger(prng, 3, 14); left > 0; left -= 1) {
    randomPick(prng, faults)();
    const { membership } = cluster;
    const isAimed = randomChance(prng, 0.5);
    const isHit = (): boolean => isAimed && cluster.membership !== membership;
    for (let steps = randomPick(prng, [1, 20, 80, 160]); steps > 0 && !isHit(); steps -= 1) {
      if (steps % 8 === 0) cluster.read();
      await cluster.advance(50);
    }
  }
  network.faults.clear();
  witness.faults.clear();
  for (const host of hosts) {
    host.member?.resume();
    for (const disk of ["log", "state"] as const) host.member?.unhang(disk);
    host.start();
  }
}

describe("a simulated cluster with a witness", () => {
  it.each(SEEDS)(
    "loses nothing in storms of faults, and replaces a half that has lost its disks (seed %i)",
    async (seed) => {
      const cluster = await startCluster(seed, seed % 4 === 0 ? 4 : 2);
      const { prng, hosts } = cluster;
      for (let round = 0; round < 2; round += 1) {
        await storm(cluster);
        // A voter needs this long to notice a late claim, or an object that is gone.
        await cluster.advance(12_000);
        await untilProtected(cluster);
        if (!randomChance(prng, 0.3)) continue;
        const first = randomInteger(prng, 0, hosts.length / 2);
        for (const host of hosts.slice(first, first + hosts.length / 2)) {
          host.crash();
          host.volume = {};
          host.start();
        }
        await untilProtected(cluster);
      }
      await cluster.expectNothingLost();
    },
    120_000,
  );

  it.each([
    ["follower", 2000],
    ["leader", 2000],
  ])("goes on after the death of its %s within %i ms, and takes it back", async (role, pauseMsMax) => {
    const cluster = await startCluster(1);
    const victim = role === "leader" ? cluster.leader! : followerOf(cluster);
    victim.crash();
    expect(await cluster.timeToWrite()).toBeLessThan(pauseMsMax);
    victim.start();
    await cluster.advance(2000);
    expect(victim.member!.node!.witness.awaitsRenewal).toBe(true);
    await untilProtected(cluster);
    expect(victim.member!.node!.witness.awaitsRenewal).toBe(false);
    await cluster.advance(1000);
    expect(cluster.witness.objects).toEqual([cluster.membership!.configuration.incomingObject]);
    await cluster.expectNothingLost();
  });

  it("leaves the witness to the other member if its leader has no broker", async () => {
    const cluster = await startCluster(1);
    const other = followerOf(cluster);
    cluster.network.disconnect(cluster.leader!.name);
    await cluster.advance(3000);
    expect([cluster.leader?.name, witnessReport(other)?.state]).toEqual([other.name, "claimed"]);
    cluster.network.heal();
    await untilProtected(cluster);
    await cluster.expectNothingLost();
  });

  it("lets the other member wait if the one that has served alone dies too", async () => {
    const cluster = await startCluster(2);
    const [first, second] = [followerOf(cluster), cluster.leader!];
    first.crash();
    await cluster.timeToWrite();
    second.crash();
    first.start();
    await cluster.advance(20_000);
    expect(cluster.leader).toBeUndefined();
    expect(witnessReport(first)).toMatchObject({ state: "claimed" });
    second.start();
    await untilProtected(cluster);
    await cluster.expectNothingLost();
  });

  it("stops if the member that has served alone loses the end of its log", async () => {
    // An anchor that lags may miss the last lost entries, and no other member knows of them.
    const cluster = new HealingCluster({ seed: 9, voters: 2, witness: STORE, strictAnchor: true });
    await untilProtected(cluster);
    const [leftOut, alone] = [followerOf(cluster), cluster.leader!];
    leftOut.crash();
    await cluster.timeToWrite();
    await cluster.advance(5000);
    alone.crash();
    alone.member!.loseLog(6);
    for (const host of [alone, leftOut]) {
      host.start();
      await cluster.advance(10_000);
      expect([cluster.leader?.name, alone.member!.isRepairing]).toEqual([undefined, true]);
    }
  });

  it("serves on while the store is down, and says so", async () => {
    const cluster = await startCluster(3);
    for (const { name } of cluster.hosts) cluster.witness.faults.set(name, "down");
    await cluster.advance(11_000);
    expect(await cluster.timeToWrite()).toBeLessThan(100);
    expect(witnessReport(cluster.leader!)).toMatchObject({ state: "unknown", failure: "the store is down" });
  });

  it.each([
    ["read-only", "leader", /can't write to the store/],
    ["read-only", "follower", /can't write to the store/],
    ["unmounted", "leader", /missing|can't see the leader's new object/],
    ["unmounted", "follower", /missing/],
  ] as const)(
    "reports no reserve at all voters while the store is %s at the %s, and keeps its object",
    async (fault, role, why) => {
      const cluster = await startCluster(3);
      const { configuration } = cluster.membership!;
      const [victim, other] =
        role === "leader" ? [cluster.leader!, followerOf(cluster)] : [followerOf(cluster), cluster.leader!];
      cluster.witness.faults.set(victim.name, fault);
      await cluster.advance(15_000);
      expect(witnessReport(victim)?.state).not.toBe("open");
      expect(witnessReport(other)).toMatchObject({
        state: "unknown",
        failure: expect.stringMatching(why) as string,
      });
      expect(await cluster.timeToWrite()).toBeLessThan(100);
      expect(cluster.membership!.configuration).toEqual(configuration);
      cluster.witness.faults.clear();
      await untilProtected(cluster);
    },
  );

  it.each([
    ["leader", 0],
    ["leader", 400],
    ["follower", 0],
    ["follower", 400],
  ])(
    "leaves the witness open if its %s is told to stop, and the other voter %i ms later",
    async (role, laterMs) => {
      const cluster = await startCluster(3);
      const both = [cluster.leader!, followerOf(cluster)];
      let stopped = 0;
      for (const host of role === "leader" ? both : both.toReversed()) {
        void host.member!.node!.prepareStop(2000).then(() => (host.crash(), (stopped += 1)));
        await cluster.advance(laterMs);
      }
      await cluster.until("both to stop", () => stopped === 2);
      await cluster.advance(1000);
      expect(cluster.witness.isOpen(cluster.membership!.configuration.incomingObject)).toBe(true);
    },
  );

  it.each([2, 4])(
    "of %i voters pauses no write for an election timeout while half after half restarts",
    async (voters) => {
      const cluster = await startCluster(4, voters);
      const halves = [cluster.hosts.slice(0, voters / 2), cluster.hosts.slice(voters / 2)];
      // The next half doesn't wait for the renewal.
      for (const half of [...halves, ...halves]) {
        for (const host of half) await stop(cluster, host);
        expect(await cluster.timeToWrite()).toBeLessThan(300);
        for (const host of half) host.start();
        await cluster.advance(1000);
      }
      await untilProtected(cluster);
      await cluster.expectNothingLost();
    },
  );

  it("moves its witness, and removes it only while a majority is up", async () => {
    const cluster = await startCluster(5);
    expect(await setWitnessAddress(cluster, OTHER_STORE)).toBe("");
    await untilProtected(cluster);
    await cluster.advance(1000);
    expect(cluster.witness.objects).toEqual([expect.stringContaining(OTHER_STORE)]);

    const follower = followerOf(cluster);
    follower.crash();
    await cluster.timeToWrite();
    expect(await setWitnessAddress(cluster, "")).toContain("no majority");
    follower.start();
    await untilProtected(cluster);
    expect(await setWitnessAddress(cluster, "")).toBe("");
    await cluster.advance(5000);
    expect([cluster.witness.objects, witnessReport(cluster.leader!)]).toEqual([[], undefined]);
  });

  it("refuses a store that one voter can't reach, and keeps the one that it has", async () => {
    const cluster = await startCluster(6);
    const { name } = followerOf(cluster);
    cluster.witness.faults.set(name, "down");
    expect(await setWitnessAddress(cluster, OTHER_STORE)).toBe(
      `${name} can't use the store: the store is down`,
    );
    expect(cluster.witness.objects).toEqual([expect.stringContaining(STORE)]);
  });

  it("leaves the witness idle with three voters, and uses it once a fourth has joined", async () => {
    const cluster = new HealingCluster({ seed: 7, voters: 3, witness: STORE });
    await cluster.until("the witness", () => cluster.membership?.witness?.address === STORE);
    expect([cluster.witness.objects, witnessReport(cluster.leader!)?.state]).toEqual([[], "idle"]);
    cluster.size = 4;
    cluster.addHost("n4", "voter");
    await untilProtected(cluster);
  });
});
