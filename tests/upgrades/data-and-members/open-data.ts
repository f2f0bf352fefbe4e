import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { settledMemberStates } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import type { TemporaryDirectory } from "../../harness/temporary-directory";
import { RELEASES, packed, unpacked } from "./archives";
import { errorOfPast, observe, type Observation } from "./data-scenario";

export function expectedOf(directory: TemporaryDirectory): Observation {
  return JSON.parse(readFileSync(join(directory.path, "expected.json"), "utf8")) as Observation;
}

/** Overwrites and deletes large values of the earlier build, and checks that past revisions don't change. */
async function checkLargeValues(client: EtcdClient, before: number): Promise<void> {
  const large = Buffer.from("scene/large");
  const all = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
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

/** The archives with the data directories of one or three members. */
export const SCENES = readdirSync(packed).filter((name) => /-\d\.tar/.test(name));

export function isOfRelease(archive: string): boolean {
  return RELEASES.some((commit) => archive.startsWith(commit));
}

/** Declares the tests that open one of `SCENES` with this build. */
export function declareOpening(name: string): void {
  const members = Number(/-(\d)\./.exec(name)?.[1]);
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let expected: Observation;

  beforeAll(async () => {
    const directory = await unpacked(name);
    expected = expectedOf(directory);
    cluster = await QuorateCluster.start({ members, directory, keepData: true });
    client = new EtcdClient({ address: cluster.address() });
  }, 60_000);

  afterAll(async () => {
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  it("gives the same responses: keys at every revision, events, leases, members, users", async () => {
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
  if (members > 1 && !isOfRelease(name)) return;

  it("survives a kill and restart of all members", async () => {
    for (const member of cluster.members) await cluster.control("kill", member);
    for (const member of cluster.members) await cluster.control("start", member);
    await cluster.untilWritable(30_000);
    const { kvs } = await client.range({ key: Buffer.from("scene/2") });
    expect(Buffer.from(kvs[0]?.value ?? []).toString()).toBe("after");
  }, 60_000);
}
