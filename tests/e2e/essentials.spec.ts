import { join } from "node:path";

import { succeed } from "../harness/child-process";
import { EtcdClient, etcdMethods } from "../harness/etcd-client";
import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { untilWritable } from "../harness/until-writable";

const WAIT = { withinMs: 30_000 };
const JOBS = { key: Buffer.from("jobs/"), rangeEnd: Buffer.from("jobs0") };
const pair = (key: string, value: string) => ({ key: Buffer.from(key), value: Buffer.from(value) });
const text = (bytes?: Uint8Array | null) => Buffer.from(bytes ?? []).toString();
const quorate = (...args: string[]) => succeed(nodeExecutable, [serviceMain("quorate"), ...args]);

async function jobsAt(client: EtcdClient) {
  const { kvs } = await client.range(JOBS);
  return Object.fromEntries(kvs.map(({ key, value }) => [text(key), text(value)]));
}

// Goal: the product works at all. The tests share one cluster, and each goes on where the one before it has
// ended.
describe("three members", () => {
  let cluster: MemberCluster;
  let leader: string;
  let followers: string[];
  let writer: EtcdClient;
  let reader: EtcdClient;
  let watch: EtcdWatch;

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 3 });
    cluster.startInitialMembers();
    leader = await cluster.leader();
    followers = cluster.initialMembers.filter((name) => name !== leader);
    const [first, second] = followers.map((name) => cluster.planOf(name).address) as [string, string];
    writer = new EtcdClient({ address: first });
    reader = new EtcdClient({ address: second });
    watch = new EtcdWatch(second);
    watch.create(JOBS);
    await watch.untilCreated();
  });

  afterAll(async () => {
    for (const open of [watch, writer, reader]) open?.close();
    await cluster?.[Symbol.asyncDispose]();
  });

  it("answer a read at one member with what another has acknowledged", async () => {
    await writer.put(pair("jobs/1", "new"));
    expect(await jobsAt(reader)).toEqual({ "jobs/1": "new" });
  });

  it("let only one of two competing transactions succeed", async () => {
    const take = (client: EtcdClient) =>
      client.txn({
        compare: [{ ...pair("jobs/1", "new"), target: 3 }],
        success: [{ requestPut: pair("jobs/1", "taken") }],
      });
    const responses = await Promise.all([take(writer), take(reader)]);
    expect(responses.map(({ succeeded }) => succeeded).sort()).toEqual([false, true]);
  });

  it("delete the key of a lease that has expired", async () => {
    const { ID: lease } = await writer.leaseGrant({ TTL: 4 });
    await writer.put({ ...pair("jobs/2", "leased"), lease });
    await eventually("the lease to end", WAIT, async () => !("jobs/2" in (await jobsAt(reader))));
    expect(Number((await reader.call(etcdMethods.leaseTimeToLive, { ID: lease })).TTL)).toBe(-1);
  });

  it("go on without their leader, which catches up when it is back", async () => {
    await cluster.kill(leader);
    await untilWritable(cluster.planOf(followers[0]!).address, WAIT.withinMs);
    await writer.put(pair("jobs/3", "after"));
    cluster.start(leader);
    await cluster.leader();
    const returned = new EtcdClient({ address: cluster.planOf(leader).address });
    expect(await jobsAt(returned).finally(() => returned.close())).toEqual({
      "jobs/1": "taken",
      "jobs/3": "after",
    });
  });

  it("have sent each change to a watch, once and in order", async () => {
    await eventually("the last event", WAIT, () => watch.events.some(({ kv }) => text(kv?.key) === "jobs/3"));
    expect(watch.events.map(({ kv }) => `${text(kv?.key)}=${text(kv?.value)}`)).toEqual([
      "jobs/1=new",
      "jobs/1=taken",
      "jobs/2=leased",
      "jobs/2=",
      "jobs/3=after",
    ]);
  });

  it("make a backup from which a new cluster starts", async () => {
    await using backups = await temporaryDirectory("backups");
    const place = join(backups.path, "backups");
    await quorate("backup", "now", "--target", place, "--data-dir", cluster.planOf(followers[0]!).dataDir);
    await using copy = await MemberCluster.plan({ members: 1 });
    const { name, dataDir, address, peerUrl } = copy.planOf("m1");
    const token = ["--initial-cluster-token", "copy"];
    await quorate(
      "restore",
      "--from",
      place,
      "--name",
      name,
      "--data-dir",
      dataDir,
      "--initial-cluster",
      `${name}=${peerUrl}`,
      ...token,
    );
    copy.start(name, ...token);
    await copy.leader();
    const restored = new EtcdClient({ address });
    expect(await jobsAt(restored).finally(() => restored.close())).toEqual({
      "jobs/1": "taken",
      "jobs/3": "after",
    });
  });
});
