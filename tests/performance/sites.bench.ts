// Measures Quorate beside etcd at two sites. It needs root. The arguments name the scenes to play. Default:
// all.
import { randomBytes } from "node:crypto";

import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { median } from "./figures";
import { SitesCluster, type SiteMember, type Store } from "./sites-cluster";
import { failover, lagAndSwitch } from "./sites-standby";
import { textTable } from "./text-table";

/** By their titles. Less is better. */
type Figures = Record<string, number>;

interface Scene {
  readonly stores: readonly Store[];
  /** Gets a cluster without members. */
  readonly play: (cluster: SitesCluster) => Promise<Figures>;
}

const BOTH = ["quorate", "etcd"] as const;
const SHORT_LOG = { quorate: ["--snapshot-catchup-entries", "100"], etcd: ["--snapshot-count", "100"] };

const SCENES: Readonly<Record<string, Scene>> = {
  calls: { stores: BOTH, play: calls },
  watched: { stores: BOTH, play: watched },
  standby: { stores: ["quorate"], play: lagAndSwitch },
  failover: { stores: ["quorate"], play: failover },
  "add-by-log": { stores: BOTH, play: (cluster) => addMember(cluster, 1000, []) },
  // etcd always keeps 5,000 entries.
  "add-by-snapshot": {
    stores: BOTH,
    play: (cluster) => addMember(cluster, 10_000, SHORT_LOG[cluster.store]),
  },
};

const CALLS = 300;
/** Enough for V8 to compile the code, as in a member that has run for some minutes. */
const WARM_UP_CALLS = 5000;
const VALUE_BYTES = 256;
const STORE_BYTES = 100e6;

/** One caller, at the leader and then at a voter of the other site. */
async function calls(cluster: SitesCluster): Promise<Figures> {
  const leader = await cluster.found(["main", "main", "far"]);
  const far = cluster.members[2]!;
  const key = Buffer.from("measured");
  const figures: Figures = {};
  for (const { client, site } of [leader, far]) {
    const kinds = {
      write: () => client.put({ key, value: randomBytes(VALUE_BYTES) }),
      read: () => client.range({ key }),
    };
    for (const [kind, call] of Object.entries(kinds)) {
      const callers = site === "far" ? 50 : 1;
      await Promise.all(Array.from({ length: callers }, () => timesOf(WARM_UP_CALLS / callers, call)));
      await untilCaughtUp(far, leader);
      const before = await cluster.network.bytesOfSite("far");
      figures[`${kind} at ${site}, median ms`] = median(await timesOf(CALLS, call));
      await untilCaughtUp(far, leader);
      figures[`${kind} at ${site}, bytes between sites`] =
        ((await cluster.network.bytesOfSite("far")) - before) / CALLS;
    }
  }
  return figures;
}

/** Writes values of the size of a pod, which a client at the other site watches as an API server does. */
async function watched(cluster: SitesCluster): Promise<Figures> {
  const leader = await cluster.found(["main", "main", "far"]);
  const far = cluster.members[2]!;
  const key = Buffer.from("measured");
  const watch = new EtcdWatch(await far.host.forward(2379));
  try {
    watch.create({ key, prevKv: true, startRevision: 1 });
    const before = await cluster.network.bytesOfSite("far");
    for (let written = 1; written <= CALLS; written += 1) {
      await leader.client.put({ key, value: randomBytes(8000) });
      await eventually("the event", { withinMs: 60_000 }, () => watch.events.length === written);
    }
    await untilCaughtUp(far, leader);
    return {
      "write of 8 KB, bytes between sites": ((await cluster.network.bytesOfSite("far")) - before) / CALLS,
    };
  } finally {
    watch.close();
  }
}

/** From the start of a learner at the other site until it has all values. */
async function addMember(cluster: SitesCluster, values: number, flags: readonly string[]): Promise<Figures> {
  const leader = await cluster.found(["main"], ...flags);
  await cluster.fill(values, STORE_BYTES / values);
  const learner = await cluster.join("far");
  const [ms] = await timesOf(1, () => untilCaughtUp(learner, leader));
  return { seconds: ms! / 1000, "MB between sites": (await cluster.network.bytesOfSite("far")) / 1e6 };
}

async function untilCaughtUp(member: SiteMember, leader: SiteMember): Promise<void> {
  const revisionAt = async ({ client }: SiteMember) => Number((await client.status()).header?.revision);
  const revision = await revisionAt(leader);
  const wait = { withinMs: 400_000, everyMs: 200 };
  await eventually(
    `${member.host.name} to catch up`,
    wait,
    async () => (await revisionAt(member)) >= revision,
  );
}

async function timesOf(count: number, call: () => Promise<unknown>): Promise<number[]> {
  const times: number[] = [];
  while (times.length < count) {
    const from = performance.now();
    await call();
    times.push(performance.now() - from);
  }
  return times;
}

async function main(names: readonly string[]): Promise<void> {
  for (const name of names.length > 0 ? names : Object.keys(SCENES)) {
    const scene = SCENES[name];
    if (scene === undefined)
      throw new Error(`There is no scene ${name}. Choose from ${Object.keys(SCENES).join(", ")}.`);
    const figures: Record<Store, Figures> = { quorate: {}, etcd: {} };
    for (const store of scene.stores) {
      await using cluster = await SitesCluster.create(store);
      figures[store] = await scene.play(cluster);
    }
    const rows = Object.entries(figures.quorate).map(([title, ours]) => {
      const theirs = figures.etcd[title];
      return [
        title,
        ...(theirs === undefined ? [ours] : [ours, theirs, ours / theirs]).map((figure) => figure.toFixed(2)),
      ];
    });
    console.log(`${textTable([name, "Quorate", "etcd", "ratio"], rows, [name])}\n`);
  }
}

main(process.argv.slice(2)).catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
