import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { crc32c } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { CLUSTER_VERSION_MAX, STATE_COLUMNS } from "@quorate/state-machine";
import { ANCHOR_FORMAT, LOG_FORMAT } from "@quorate/storage";
import { RocksKeyValueStore, RocksLogStorage } from "@quorate/storage-rocksdb";
import { encodePeerEnvelope, parseClusterName, Subjects } from "@quorate/wire";
import { run, type Finished } from "../harness/child-process";
import { EtcdClient, etcdMethods } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { settledMemberStates } from "../harness/member-states";
import { QuorateCluster } from "../harness/quorate-cluster";
import type { TemporaryFolder } from "../harness/temporary-folder";
import { packed, unpacked } from "./archives";
import { errorOfPast, observe, type Observation } from "./data-scene";

const unsupportedVersion = 78;
const NEWER_VERSION = CLUSTER_VERSION_MAX + 1;

function expectedOf(folder: TemporaryFolder): Observation {
  return JSON.parse(readFileSync(join(folder.path, "expected.json"), "utf8")) as Observation;
}

/** Overwrites and deletes large values of the earlier build, and checks that past revisions don't change. */
async function checkLargeValues(client: EtcdClient, before: number): Promise<void> {
  const [large, all] = [Buffer.from("scene/large"), { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) }];
  const valuesAt = async (revision: number): Promise<string[]> =>
    (await client.range({ ...all, revision })).kvs.map(({ key, value }) => `${key}=${value}`);
  const known = await valuesAt(before);
  await client.put({ key: large, value: Buffer.from("new ".repeat(2000)) });
  await client.put({ key: large, value: Buffer.from("newer ".repeat(2000)) });
  const { kvs } = await client.range({ key: large });
  expect(Buffer.from(kvs[0]?.value ?? []).toString()).toBe("newer ".repeat(2000));
  await client.deleteRange({ key: Buffer.from("large/"), rangeEnd: Buffer.from("large0") });
  await client.deleteRange({ key: large });
  expect(await valuesAt(before)).toEqual(known);
}

const scenes = readdirSync(packed).filter((name) => /-\d\.tar/.test(name));

describe.each(scenes)("data of an earlier build: %s", (name) => {
  const members = Number(/-(\d)\./.exec(name)?.[1]);
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let expected: Observation;

  beforeAll(async () => {
    const folder = await unpacked(name);
    expected = expectedOf(folder);
    cluster = await QuorateCluster.start({ members, folder, keepData: true });
    client = new EtcdClient({ address: cluster.address() });
  }, 60_000);

  afterAll(async () => {
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  it("gives the same answers: keys at every revision, events, leases, members, users", async () => {
    expect(await observe(client, cluster.address(), expected)).toEqual(expected);
    expect(await errorOfPast(client, expected.compactRevision - 1)).toBe(
      "etcdserver: mvcc: required revision has been compacted",
    );
  }, 30_000);

  it("can be changed, with the same result on every member, after the cluster version was raised", async () => {
    await eventually("the cluster version to be raised", { withinMs: 20_000 }, async () =>
      (await client.status()).storageVersion.endsWith(`+quorate.${CLUSTER_VERSION_MAX}`),
    );
    const { header } = await client.put({ key: Buffer.from("scene/2"), value: Buffer.from("after") });
    expect(Number(header?.revision)).toBeGreaterThan(expected.revision);
    await checkLargeValues(client, expected.revision);
    await client.call(etcdMethods.leaseRevoke, { ID: 71 });
    await client.compact({ revision: expected.revision });
    const { kvs } = await client.range({ key: Buffer.from("leased/"), rangeEnd: Buffer.from("leased0") });
    expect(kvs.map(({ key }) => Buffer.from(key ?? []).toString())).toEqual(["leased/71/b"]);
    const states = await settledMemberStates(cluster, 20_000);
    expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
  }, 60_000);

  // Of the builds that were never released, one member is enough here.
  if (members > 1 && !/^(?:c5cd317|4edbb2b|10c51d1|71829f2)/.test(name)) return;

  it("survives a kill and restart of all members", async () => {
    for (const member of cluster.members) await cluster.tell("kill", member);
    for (const member of cluster.members) await cluster.tell("start", member);
    await cluster.untilWritable(30_000);
    const { kvs } = await client.range({ key: Buffer.from("scene/2") });
    expect(Buffer.from(kvs[0]?.value ?? []).toString()).toBe("after");
  }, 60_000);
});

// A key of 300,000 bytes ended every member of c5cd317 that applied it, and each restart applied it again. The archive has the data of
// three such members, and the keys whose writes they had acknowledged.
describe("a cluster that an earlier build could no longer run", () => {
  it("starts with this build and has all acknowledged writes", async () => {
    const folder = await unpacked("c5cd317-long-key.tar.gz");
    const acknowledged = JSON.parse(readFileSync(join(folder.path, "expected.json"), "utf8")) as string[];
    await using cluster = await QuorateCluster.start({ members: 3, folder, keepData: true });
    const client = new EtcdClient({ address: cluster.address() });
    const { kvs } = await client.range({ key: Buffer.from([0]), rangeEnd: Buffer.from([0]), keysOnly: true });
    client.close();
    const keys = kvs.map(({ key }) => Buffer.from(key ?? []).toString());
    expect(keys).toEqual(expect.arrayContaining([...acknowledged, "k".repeat(300_000)]));
    const states = await settledMemberStates(cluster, 20_000);
    expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
  }, 60_000);
});

describe("a member with data of a newer build", () => {
  let cluster: QuorateCluster;

  beforeAll(async () => {
    const folder = await unpacked(scenes.find((name) => name.includes("-1."))!);
    cluster = await QuorateCluster.start({ members: 1, folder, keepData: true });
    await cluster.tell("kill", "n1");
  }, 60_000);

  afterAll(() => cluster?.[Symbol.asyncDispose](), 30_000);

  const changeRow =
    (key: string, change: (row: Uint8Array) => Uint8Array) =>
    async (member: string): Promise<void> => {
      await using store = await RocksKeyValueStore.open({
        directory: join(member, "state"),
        columns: STATE_COLUMNS,
      });
      const batch = store.batch();
      batch.put("meta", Buffer.from(key), change(new Uint8Array(store.get("meta", Buffer.from(key))!)));
      batch.write({ sync: true });
    };
  const raiseStateFormat = changeRow("format", (row) => row.with(7, 9));
  const raiseClusterVersion = changeRow("membership", (row) =>
    Buffer.from(
      JSON.stringify({
        ...JSON.parse(Buffer.from(row).toString()),
        format: 2,
        clusterVersion: NEWER_VERSION,
      }),
    ),
  );
  const openWithLaterLogFormat = async (member: string): Promise<void> => {
    const log = await RocksLogStorage.open({ directory: join(member, "raft"), formatMax: LOG_FORMAT + 1 });
    log.raiseFormat();
    await log[Symbol.asyncDispose]();
  };
  const raiseAnchorFormat = async (member: string): Promise<void> => {
    const [path, slotBytes] = [join(member, "anchor"), 4096];
    const file = readFileSync(path);
    for (let at = 0; at < file.length; at += slotBytes) {
      const slot = file.subarray(at, at + slotBytes);
      if (slot.every((byte) => byte === 0)) continue;
      slot.writeUInt32BE(ANCHOR_FORMAT + 1, 8);
      slot.writeUInt32BE(crc32c(slot.subarray(0, -4)), slotBytes - 4);
    }
    writeFileSync(path, file);
  };

  it.each<[string, (member: string) => Promise<void>, RegExp]>([
    ["state format", raiseStateFormat, /A newer build wrote the state in format 9.*Nothing was changed/],
    [
      "cluster version",
      raiseClusterVersion,
      new RegExp(`The cluster is at version ${NEWER_VERSION}, and this build applies`),
    ],
    ["log format", openWithLaterLogFormat, /Cannot open the log in .* it has format 3.*Nothing was changed/],
    ["anchor format", raiseAnchorFormat, /Cannot read the anchor in .* it has format 2.*Nothing was changed/],
  ])(
    "refuses a newer %s with exit code 78 and starts with the earlier data",
    async (_what, change, text) => {
      const member = join(cluster.dataDir, "n1");
      cpSync(member, `${member}.earlier`, { recursive: true });
      await change(member);
      const [program = "", ...args] = cluster.process("n1").command;
      const { exitCode, stdout, stderr } = await run(program, args, { timeoutMs: 20_000 });
      expect([exitCode, stdout + stderr]).toEqual([unsupportedVersion, expect.stringMatching(text)]);
      rmSync(member, { recursive: true });
      renameSync(`${member}.earlier`, member);
      await cluster.tell("start", "n1");
      await cluster.untilWritable(20_000);
      await cluster.tell("kill", "n1");
    },
    60_000,
  );

  it("ends with a reason if the other members are at a version that it can't apply", async () => {
    const { name, memberId, command } = cluster.process("n1");
    const [self, other] = [BigInt(`0x${memberId}`), 77n];
    const topology = readFileSync(join(cluster.dataDir, "topology.json"), "utf8");
    const { clusterId } = JSON.parse(topology) as { readonly clusterId: string };
    const envelope = encodePeerEnvelope({
      clusterId: BigInt(`0x${clusterId}`),
      from: other as MemberId,
      to: self as MemberId,
      incarnation: 1,
      bootNonce: 1,
      group: 0,
      messages: [],
      clusterVersion: NEWER_VERSION,
    });
    const subject = new Subjects(parseClusterName(cluster.name)).raft(other, self);
    await using caller = await cluster.askAt();
    const [program = "", ...args] = command;
    let ended: Finished | undefined;
    void run(program, args, { timeoutMs: 20_000 }).then((finished) => (ended = finished));
    await eventually(`${name} to end`, { withinMs: 20_000, everyMs: 100 }, async () => {
      await caller.request(subject, { data: envelope }, 50).catch(() => undefined); // no member answers these
      return ended;
    });
    expect(ended?.exitCode).toBe(unsupportedVersion);
    expect(ended?.stdout).toContain(`member 4d says that the cluster is at version ${NEWER_VERSION}`);
  }, 60_000);
});
