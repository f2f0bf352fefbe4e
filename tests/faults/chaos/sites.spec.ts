import { setTimeout as pause } from "node:timers/promises";
import { randomInteger, seededPrng } from "@quorate/base";

import { MemberCluster } from "../../harness/member-cluster";
import { leaderOf } from "../../harness/member-states";
import { describeWithNetwork, TestNetwork } from "../networks/test-network";
import type { SupervisedMembers } from "./healing/supervised-members";
import { shuffled } from "./nemesis";
import { runAndCheckRound, type RoundContext } from "./round";
import { startSites, untilWritable, WITHIN_MS } from "./site-members";

/** From one election to the time after which the brokers have given up their routes. */
const FAULT_MS = [3000, 9000] as const;

/** Each member has a site of the same name. */
interface Sites {
  readonly network: TestNetwork;
  readonly cluster: SupervisedMembers;
  readonly leader: string;
  readonly one: string;
  readonly other: string;
}

const FAULTS: Readonly<Record<string, (sites: Sites) => Promise<void>>> = {
  "the leader's site is cut off": async ({ network, cluster, leader, one, other }) => {
    await network.cut(leader, one, other);
    await untilWritable(cluster, one);
  },
  "the leader's site reaches only one other": async ({ network, cluster, leader, one, other }) => {
    await network.cut(leader, one);
    await untilWritable(cluster, other);
  },
  "the leader's site hears nothing": async ({ network, cluster, leader, one, other }) => {
    for (const from of [one, other]) await network.lose(from, leader, 100);
    await untilWritable(cluster, one);
  },
  "a tenth of all packets is lost": async ({ network, cluster: { members } }) => {
    for (const from of members) for (const to of members) await network.lose(from, to, 10);
  },
  "the leader is killed while another site is cut off": async ({ network, cluster, leader, one, other }) => {
    await network.cut(one, leader, other);
    await cluster.supervisorOf(leader).kill();
    cluster.supervisorOf(leader).start();
    await untilWritable(cluster, other);
  },
};

async function play(
  seed: number,
  network: TestNetwork,
  cluster: SupervisedMembers,
  { loads, onProgress: note }: RoundContext,
) {
  const prng = seededPrng(seed);
  for (const [name, start] of shuffled(prng, Object.entries(FAULTS))) {
    const leader = await leaderOf(cluster, WITHIN_MS);
    const [one, other] = shuffled(prng, cluster.members).filter((member) => member !== leader);
    note(`${name}: ${leader} leads, the others are ${one} and ${other}`);
    // The pause is the least duration of the fault. No check relies on it.
    await Promise.all([
      start({ network, cluster, leader, one: one!, other: other! }),
      pause(randomInteger(prng, ...FAULT_MS)),
    ]);
    await network.heal();
    note("healed");
    await cluster.untilHealthy(WITHIN_MS);
    await loads.renew();
    await loads.waitForSuccesses(20, WITHIN_MS);
  }
  return new Map(Object.keys(FAULTS).map((name) => [name, 1]));
}

// The other rounds break connections in a proxy. Here packets vanish, so TCP's own retries and timeouts take
// part.
describeWithNetwork("three sites that are 40 ms apart", () => {
  it.each([
    ["IPv4", "10.9.0."],
    ["IPv6 only", "fd00::"],
  ])(
    "keep their promises through cuts, lost packets and a kill, with %s",
    async (what, subnet) => {
      const seed = Number(process.env["QUORATE_SEED"] ?? Date.now() % 1_000_000);
      const command = `QUORATE_SEED=${seed} npm run test:all -- chaos/sites -t "${what}"`;
      await using network = await TestNetwork.create();
      const { kind, text } = await runAndCheckRound(
        { seed, command, seconds: 0, workloads: ["register", "list-append", "leases", "kubernetes"] },
        () => undefined,
        async () => {
          const cluster = await startSites(network, subnet, await MemberCluster.plan({ members: 3 }));
          return {
            cluster,
            ready: () => cluster.untilHealthy(WITHIN_MS),
            callEveryMs: 200,
            runFaults: (parts) => play(seed, network, cluster, parts),
            exitViolations: () =>
              cluster.unrequestedExits.map(({ name, code }) => `${name} ended by itself with ${code}`),
          };
        },
      );
      if (kind !== "kept") throw new Error(`${kind}: ${text}`);
    },
    600_000,
  );
});
