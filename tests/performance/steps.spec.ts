import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Overview } from "@quorate/inspection";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";

import { EtcdClient } from "../harness/etcd-client";
import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { HttpCaller } from "../harness/http-caller";
import { MemberCluster } from "../harness/member-cluster";
import { repositoryRoot } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";

const COUNT_STEPS = join(repositoryRoot, "tests/dist/performance/count-steps.js");
const VALUE = Buffer.alloc(3000, "v");
const CALLS = 60;

/**
 * - messages: a thread is woken with bytes in shared memory.
 * - clones: an object or a buffer goes through a port.
 * - turns: work of the main thread waits for a further turn of the event loop. What a timer has begun doesn't count.
 * - copies: JavaScript copies the value, or moves it within a buffer. Sockets and RocksDB copy it as well.
 */
const STEPS = ["messages", "clones", "turns", "copies"] as const;
type Steps = Record<(typeof STEPS)[number], number>;

describe("the steps in all threads of the leader of three members", () => {
  const cleanUp = new AsyncDisposableStack();
  let client: EtcdClient;
  let address: string;
  let file: string;

  beforeAll(async () => {
    const folder = cleanUp.use(await temporaryFolder("steps"));
    const environment = {
      NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --require ${JSON.stringify(COUNT_STEPS)}`,
      STEPS_FOLDER: folder.path,
      STEPS_VALUE_BYTES: `${VALUE.length}`,
    };
    // A long election timeout keeps the leader on a busy machine, and makes heartbeats rare.
    const flags = ["--election-timeout", "3000"];
    const cluster = cleanUp.use(await MemberCluster.plan({ members: 3, environment, flags }));
    cluster.startFounders();
    const leader = await cluster.leader();
    address = cluster.planOf(leader).address;
    file = join(folder.path, `${cluster.pidOf(leader)}`);
    client = cleanUp.adopt(new EtcdClient({ address }), (opened) => opened.close());
    // A cluster begins with the first version, under which a value is stored twice.
    await eventually("the newest cluster version", { withinMs: 30_000 }, async () => {
      const { json } = await new HttpCaller(address).post("/v3/inspection/overview", {});
      const { members } = JSON.parse((json as { json: string }).json) as Overview;
      return members.every(({ state }) => state?.clusterVersion === CLUSTER_VERSION_MAX);
    });
  }, 120_000);
  afterAll(() => cleanUp.disposeAsync());

  /** Heartbeats and timers add steps to some calls, and a late step moves to the next one. So the first quartile counts. */
  async function expectAtMost(limits: Steps, call: () => Promise<unknown>): Promise<void> {
    const calls: string[][] = [];
    for (let seen = readFileSync(file).length; calls.length < CALLS;) {
      await call();
      const all = readFileSync(file, "latin1");
      calls.push(all.slice(seen).split("\n"));
      seen = all.length;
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

  it("don't grow for a put", () => expectAtMost({ messages: 4, clones: 0, turns: 1, copies: 18 }, put));

  it("don't grow for a linearizable read", async () => {
    const key = Buffer.from("read");
    await client.put({ key, value: VALUE });
    await expectAtMost({ messages: 2, clones: 0, turns: 1, copies: 5 }, () => client.range({ key }));
  });

  it("don't grow for a put and its event", async () => {
    const watch = cleanUp.adopt(new EtcdWatch(address), (opened) => opened.close());
    watch.create({ key: Buffer.from("key/"), rangeEnd: Buffer.from("key0") });
    await watch.untilCreated();
    await expectAtMost({ messages: 5, clones: 0, turns: 2, copies: 26 }, async () => {
      const before = watch.events.length;
      await put();
      await eventually("the event", { withinMs: 10_000, everyMs: 1 }, () => watch.events.length > before);
    });
  });
});
