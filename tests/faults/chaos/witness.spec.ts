// Goal: two members with a witness keep all promises, and one of them serves. Method: faults on a network of
// sites, judged by the checkers.
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { randomInteger, seededPrng, type Prng } from "@quorate/base";

import { diskFaultsEnvironment, release, stallSyncs } from "../../harness/disk-faults";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { leaderOf } from "../../harness/member-states";
import {
  MINIO,
  S3_CREDENTIALS,
  SEAWEEDFS,
  startObjectStorage,
  type ObjectStorageProgram,
} from "../../harness/object-storage";
import { losePower } from "../../harness/power-loss";
import { relayStorage } from "../networks/storage-relay";
import { describeWithNetwork, TestNetwork } from "../networks/test-network";
import type { SupervisedMembers } from "./healing/supervised-members";
import { shuffled } from "./nemesis";
import { runAndCheckRound, type RoundContext } from "./round";
import { startSites, untilWritable, WITHIN_MS } from "./site-members";

interface Store {
  readonly address: string;
  /** Delays each response of a bucket, or each sync of a directory. */
  slow(ms: number): void;
}

interface Scene {
  readonly network: TestNetwork;
  readonly cluster: SupervisedMembers;
  readonly store: Store;
  readonly prng: Prng;
  readonly leader: string;
  readonly follower: string;
}

const FAULTS: Readonly<Record<string, (context: Scene) => Promise<void>>> = {
  "the follower is killed": async ({ cluster, leader, follower }) => {
    await cluster.supervisorOf(follower).kill();
    await untilWritable(cluster, leader);
  },
  "the leader loses power": async (context) => {
    await cutPower(context, context.leader);
    await untilWritable(context.cluster, context.follower);
  },
  "both lose power, and only the follower returns": async (context) => {
    await Promise.all(context.cluster.members.map((name) => cutPower(context, name)));
    context.cluster.supervisorOf(context.follower).start();
    await untilWritable(context.cluster, context.follower);
  },
  "the leader is paused, and wakes behind a cut": async ({ network, cluster, leader, follower }) => {
    cluster.supervisorOf(leader).pause();
    await untilWritable(cluster, follower);
    await network.cut(leader, follower);
    cluster.supervisorOf(leader).resume();
    await untilOneServes(cluster);
  },
  "the sites are cut": async ({ network, cluster, leader, follower }) => {
    await network.cut(leader, follower);
    await untilOneServes(cluster);
  },
  "one direction is cut": async ({ network, cluster, prng }) => {
    const [from, to] = shuffled(prng, cluster.members);
    await network.lose(from!, to!, 100);
    await untilOneServes(cluster);
  },
  "the link flaps": async ({ network, prng, leader, follower }) => {
    // The pauses are the fault. No check relies on them.
    for (let flaps = 0; flaps < 4; flaps += 1) {
      await network.cut(leader, follower);
      await pause(randomInteger(prng, 300, 3000));
      await network.heal();
      await pause(randomInteger(prng, 100, 2000));
    }
  },
  "the sites are cut while the object is slow": async ({
    network,
    cluster,
    store,
    prng,
    leader,
    follower,
  }) => {
    store.slow(randomInteger(prng, 800, 2000));
    await network.cut(leader, follower);
    await untilOneServes(cluster);
  },
};

async function cutPower({ cluster, prng }: Scene, name: string): Promise<void> {
  await cluster.supervisorOf(name).kill();
  losePower(cluster.memberDir(name), { random: () => prng.next() / 2 ** 32 });
}

async function untilOneServes(cluster: SupervisedMembers): Promise<void> {
  const serving = await eventually(
    "exactly one member to be ready",
    { withinMs: WITHIN_MS, everyMs: 500 },
    async () => {
      const pages = await Promise.all(
        cluster.members.map((name) => new HttpCaller(cluster.address(name)).get("/readyz")),
      );
      const ready = cluster.members.filter((_, at) => pages[at]!.status === 200);
      return ready.length === 1 && ready[0];
    },
  );
  await untilWritable(cluster, serving);
}

async function untilProtected(cluster: SupervisedMembers): Promise<void> {
  // After several claims in a row, the leader waits 60 election timeouts before it renews the object. So that
  // has a wait of its own.
  await untilWitnessOpen(cluster);
  await cluster.untilHealthy(WITHIN_MS);
  // A slow claim may have arrived meanwhile.
  await untilWitnessOpen(cluster);
}

async function untilWitnessOpen(cluster: SupervisedMembers): Promise<void> {
  // Each call starts a process, which holds up this one, and with it the relay to the bucket.
  await eventually("an open witness at both members", { withinMs: WITHIN_MS, everyMs: 1000 }, async () => {
    const statuses = await Promise.all(
      cluster.members.map((name) => cluster.withClient(name, (client) => client.status())),
    );
    const states = statuses.map(({ witness }) => witness);
    if (states.some((state) => state !== "open")) throw new Error(`the witness is ${states.join(" and ")}`);
    return true;
  });
}

async function play(
  context: Omit<Scene, "leader" | "follower">,
  { loads, onProgress: note }: RoundContext,
): Promise<Map<string, number>> {
  const { network, cluster, store, prng } = context;
  for (const [name, fault] of shuffled(prng, Object.entries(FAULTS))) {
    const leader = await leaderOf(cluster, WITHIN_MS);
    note(`${name}: ${leader} leads`);
    await fault({ ...context, leader, follower: cluster.members.find((member) => member !== leader)! });
    await network.heal();
    store.slow(0);
    for (const member of cluster.members) cluster.supervisorOf(member).start();
    note("healed");
    await untilProtected(cluster);
    await loads.renew();
    await loads.waitForSuccesses(20, WITHIN_MS);
  }
  return new Map(Object.keys(FAULTS).map((name) => [name, 1]));
}

async function bucket(
  server: ObjectStorageProgram,
  network: TestNetwork,
  stack: AsyncDisposableStack,
): Promise<Store> {
  const { endpoint } = stack.use(await startObjectStorage(server));
  await network.addSite("store", { delayMs: 10, rate: "10mbit" });
  const relay = stack.use(
    await relayStorage(await network.addHost("store", "10.9.0.9/24", "store"), endpoint),
  );
  return {
    address: "s3://backups/witness?endpoint=http://10.9.0.9:9000",
    slow: (ms) => (relay.delayMs = ms),
  };
}

/** @param disks The directory whose subfolders are faulty disks. */
function directory(disks: string): Store {
  const path = join(disks, "witness");
  mkdirSync(path);
  return {
    address: `file://${path}`,
    slow: (eachMs) => (eachMs > 0 ? stallSyncs(path, { eachMs }) : release(path)),
  };
}

describeWithNetwork("two sites with a witness", () => {
  it.each([
    ["a directory", undefined],
    ["MinIO", MINIO],
    ["SeaweedFS", SEAWEEDFS],
  ])(
    "keep their promises through kills, pauses, lost power and cuts, with %s",
    async (what, server) => {
      const seed = Number(process.env["QUORATE_SEED"] ?? Date.now() % 1_000_000);
      const command = `QUORATE_SEED=${seed} npm run test:all -- chaos/witness -t "${what}"`;
      await using stack = new AsyncDisposableStack();
      const network = stack.use(await TestNetwork.create());
      const { kind, text } = await runAndCheckRound(
        { seed, command, seconds: 0, workloads: ["register", "list-append", "leases", "kubernetes"] },
        () => undefined,
        async () => {
          const plan = await MemberCluster.plan({ members: 2 });
          const disks = dirname(plan.planOf("m1").dataDir);
          const store = server === undefined ? directory(disks) : await bucket(server, network, stack);
          const variables = {
            QUORATE_WITNESS: store.address,
            ...S3_CREDENTIALS,
            ...diskFaultsEnvironment(disks),
          };
          const cluster = await startSites(network, "10.9.0.", plan, variables);
          return {
            cluster,
            ready: () => untilProtected(cluster),
            callEveryMs: 200,
            runFaults: (parts) => play({ network, cluster, store, prng: seededPrng(seed) }, parts),
            exitViolations: () =>
              cluster.unrequestedExits.map(({ name, code }) => `${name} ended by itself with ${code}`),
          };
        },
      );
      if (kind !== "kept") throw new Error(`${kind}: ${text}`);
    },
    900_000,
  );
});
