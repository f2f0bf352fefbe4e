import { readFileSync } from "node:fs";
import { join } from "node:path";
import { QuorateClient } from "@quorate/client";
import type { Overview } from "@quorate/inspection";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";

import { EtcdClient } from "../harness/etcd-client";
import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { HttpCaller } from "../harness/http-caller";
import { MemberCluster } from "../harness/member-cluster";
import { certificatesDirectory } from "../harness/operator";
import { repositoryRoot } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { threadUsage } from "../harness/thread-usage";
import { ClusterTraffic } from "./cluster-traffic";

const COUNT_STEPS = join(repositoryRoot, "tests/dist/performance/count-steps.js");
const VALUE = Buffer.alloc(3000, "v");
const CALLS = 60;

/**
 * - messages: a thread is woken with bytes in shared memory.
 * - clones: an object or a buffer goes through a port.
 * - turns: work of the main thread waits for a further turn of the event loop. What a timer has begun doesn't
 *   count.
 * - writes: bytes go to a socket, and wake another process. What a timer has begun doesn't count.
 * - copies: JavaScript copies the value, or moves it within a buffer. Sockets and RocksDB copy it as well.
 */
const STEPS = ["messages", "clones", "turns", "writes", "copies"] as const;
type Steps = Record<(typeof STEPS)[number], number>;

describe("the steps in all threads of three members", () => {
  const cleanUp = new AsyncDisposableStack();
  let client: EtcdClient;
  let cluster: MemberCluster;
  let directory: string;
  let leader: string;

  beforeAll(async () => {
    directory = cleanUp.use(await temporaryDirectory("steps")).path;
    const environment = {
      NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --require ${JSON.stringify(COUNT_STEPS)}`,
      STEPS_FOLDER: directory,
      STEPS_VALUE_BYTES: `${VALUE.length}`,
    };
    // A long election timeout keeps the leader on a busy machine, and makes heartbeats rare.
    const flags = ["--election-timeout", "3000"];
    cluster = cleanUp.use(await MemberCluster.plan({ members: 3, environment, flags }));
    cluster.startInitialMembers();
    leader = await cluster.leader();
    const { address } = cluster.planOf(leader);
    client = cleanUp.adopt(new EtcdClient({ address }), (opened) => opened.close());
    // A cluster begins with the first version, under which a value is stored twice.
    await eventually("the newest cluster version", { withinMs: 30_000 }, async () => {
      const { json } = await new HttpCaller(address).post("/v3/inspection/overview", {});
      const { members } = JSON.parse((json as { json: string }).json) as Overview;
      return members.every(({ state }) => state?.clusterVersion === CLUSTER_VERSION_MAX);
    });
  }, 120_000);
  afterAll(() => cleanUp.disposeAsync());

  /**
   * Heartbeats and timers add steps to some calls, and a late step moves to the next one. So the first
   * quartile counts.
   */
  async function expectAtMost(
    members: readonly string[],
    limits: Steps,
    call: () => Promise<unknown>,
  ): Promise<void> {
    const read = () =>
      members.map((name) => readFileSync(join(directory, `${cluster.pidOf(name)}`), "latin1"));
    const calls: string[][] = [];
    for (let before = read(); calls.length < CALLS;) {
      await call();
      const after = read();
      calls.push(after.flatMap((steps, at) => steps.slice(before[at]!.length).split("\n")));
      before = after;
    }
    const counted = STEPS.map((step) => {
      const counts = calls.map((steps) => steps.filter((one) => one === step).length);
      return [step, counts.sort((a, b) => a - b)[CALLS / 4]!] as const;
    });
    expect(counted.filter(([step, count]) => count > limits[step])).toEqual([]);
    expect(counted.filter(([step, count]) => count === 0 && limits[step] > 0)).toEqual([]); // it has counted
  }

  let keys = 0;
  const put = () => client.put({ key: Buffer.from(`key/${(keys += 1)}`), value: VALUE });

  /** Puts a key, and waits until a watcher at each of the members has got its event. */
  async function expectWatchedPutAtMost(members: readonly string[], limits: Steps): Promise<void> {
    using watching = new DisposableStack();
    const watches = members.map((name) =>
      watching.adopt(new EtcdWatch(cluster.planOf(name).address), (opened) => opened.close()),
    );
    for (const watch of watches) {
      watch.create({ key: Buffer.from("key/"), rangeEnd: Buffer.from("key0") });
      await watch.untilCreated();
    }
    let puts = 0;
    await expectAtMost(members, limits, async () => {
      await put();
      puts += 1;
      await eventually("the events", { withinMs: 10_000, everyMs: 1 }, () =>
        watches.every(({ events }) => events.length >= puts),
      );
    });
  }

  // The limits include the commit notices and a batch for each follower's applier, which a slow machine needs
  // for every put. The limits for all members together also leave room for three answers to heartbeats and
  // probes. Each member copies a value once into its cache.

  it("don't grow for a put, at the leader", () =>
    expectAtMost([leader], { messages: 4, clones: 0, turns: 1, writes: 5, copies: 19 }, put));

  it("don't grow for a linearizable read, at the leader", async () => {
    const key = Buffer.from("read");
    await client.put({ key, value: VALUE });
    await expectAtMost([leader], { messages: 2, clones: 0, turns: 1, writes: 3, copies: 5 }, () =>
      client.range({ key }),
    );
  });

  it("don't grow for a put over NATS, at the leader", async () => {
    await using library = await QuorateClient.connect({
      servers: cluster.planOf(leader).natsUrl,
      cluster: cluster.name,
    });
    await expectAtMost([leader], { messages: 4, clones: 0, turns: 1, writes: 5, copies: 19 }, () =>
      library.put(`key/${(keys += 1)}`, VALUE),
    );
  });

  it("don't grow for a put and its event, at the leader", () =>
    expectWatchedPutAtMost([leader], { messages: 5, clones: 0, turns: 2, writes: 6, copies: 25 }));

  it("don't grow for a put with a watcher at each member", () =>
    expectWatchedPutAtMost(cluster.initialMembers, {
      messages: 13,
      clones: 0,
      turns: 4,
      writes: 17,
      copies: 51,
    }));
});

describe("three idle members with TLS, and with the watches of Kubernetes", () => {
  it("wake their main threads less than 60 times a second", async () => {
    await using certificates = await certificatesDirectory();
    await using cluster = await MemberCluster.plan({ members: 3, certificates: certificates.path });
    cluster.startInitialMembers();
    await cluster.leader();
    using traffic = new ClusterTraffic(
      cluster.plans.map(({ address }) => address),
      1,
      certificates.path,
    );
    await traffic.prepare();
    const pids = cluster.initialMembers.map((name) => cluster.pidOf(name)!);
    const wakeUps = () =>
      [...threadUsage(pids)]
        .filter(([thread]) => pids.includes(Number.parseInt(thread)))
        .reduce((sum, [, usage]) => sum + usage.wakeUps / pids.length, 0);

    // A collection of garbage adds some to one span. So the calmest one counts.
    const rates: number[] = [];
    while (rates.length < 4) {
      const [before, began] = [wakeUps(), performance.now()];
      await eventually("200 wake-ups", { withinMs: 60_000, everyMs: 500 }, () => wakeUps() - before >= 200);
      rates.push((1000 * (wakeUps() - before)) / (performance.now() - began));
    }
    expect(Math.min(...rates)).toBeLessThan(60);
  }, 120_000);
});
