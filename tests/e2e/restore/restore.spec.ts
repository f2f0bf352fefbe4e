import { randomBytes, randomInt } from "node:crypto";
import { cpSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { systemClock } from "@quorate/base";
import {
  type BackupHead,
  backupId,
  BackupRepository,
  DirectoryBlobStore,
  type Manifest,
} from "@quorate/backup";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { StateChunks } from "@quorate/state-source";
import { NatsTransport } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { leaderOf, waitForAppliedIndex } from "../../harness/member-states";
import { NamedNodes } from "../../harness/named-nodes";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { onLinuxAsRoot, smallFileSystem } from "../../harness/small-file-system";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { untilWritable } from "../../harness/until-writable";
import { WriteLoad } from "../support/write-load";

const MIB = 1024 * 1024;
const EVERYTHING = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };

/** Backs up one member like an agent does: everything, or the changes since `parent`. */
async function backUp(
  cluster: QuorateCluster,
  repository: BackupRepository,
  parent?: Manifest,
): Promise<Manifest> {
  // The member may be a follower, which applies an acknowledged write later than the leader.
  const leader = await waitForAppliedIndex(cluster, await leaderOf(cluster, 10_000), 0, 10_000);
  await waitForAppliedIndex(cluster, "n2", leader.appliedIndex, 10_000);
  const { memberId = "" } = cluster.process("n2");
  const member = BigInt(`0x${memberId}`) as MemberId;
  await using transport = await NatsTransport.connect(
    { ...cluster.serviceAccess, name: "restore spec" },
    { clock: systemClock },
  );
  using source = new StateChunks(
    {
      ...{ member, transfer: randomInt(2 ** 40), since: parent?.revision ?? 0 },
      ...{ bytesPerSecondMax: 64 * MIB, windowChunks: 8, retryAfterMs: 1000, giveUpMs: 10_000 },
    },
    { transport, subjects: new Subjects(parseClusterName(cluster.name)), clock: systemClock },
  );
  expect(await source.open()).toBe("open");
  const client = new EtcdClient({ address: cluster.address() });
  try {
    const { header } = await client.call(etcdMethods.memberList, {});
    const createdAt = Date.now();
    const kind = parent === undefined ? ("full" as const) : ("incremental" as const);
    const head: BackupHead = {
      ...{ id: backupId(kind, createdAt, 1, randomBytes(4).toString("hex")), kind, createdAt },
      parent: parent && { id: parent.id, sha256: parent.data.sha256 },
      ...{ cluster: cluster.name, clusterId: BigInt(String(header?.clusterId)), memberId: member },
      members: ["n1", "n2", "n3"].map((name) => ({
        ...{ id: BigInt(`0x${cluster.process(name).memberId}`), name, learner: false },
      })),
      ...{ version: "spec", sinceRevision: parent?.revision ?? 0 },
    };
    const encoded = async function* (): AsyncGenerator<Uint8Array> {
      for await (const chunk of source.chunks()) yield chunk.encoded;
    };
    return await repository.write(head, encoded(), async () => {
      const { revision, index, term, rows, bytes } = source.summary!;
      const { hash, compactRevision } = await client.call(etcdMethods.hashKv, { revision });
      const hashKv = { hash, revision, compactRevision: Number(compactRevision) };
      return {
        ...{ revision, compactRevision: hashKv.compactRevision, appliedIndex: index, appliedTerm: term },
        ...{ rows, rowBytes: bytes, keys: 0, hashKv, marks: [] },
      };
    });
  } finally {
    client.close();
  }
}

function quorate(args: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: 60_000 });
}

async function hashAt(address: string, revision: number): Promise<{ hash: number; compactRevision: string }> {
  const client = new EtcdClient({ address });
  try {
    const { hash, compactRevision } = await client.call(etcdMethods.hashKv, { revision });
    return { hash, compactRevision: String(compactRevision) };
  } finally {
    client.close();
  }
}

// Goal: applications and broker permissions have the cluster's name, so a restore must be able to keep it.
describe("raft-nodes without ids in their flags", () => {
  it("are restored under their former name, each time as another cluster", async () => {
    await using nodes = await NamedNodes.start();
    const key = Buffer.from("key");
    const read = () => nodes.until("a read", () => nodes.client.range({ key }));
    nodes.start("n1", "--initial-cluster=n1");
    await nodes.until("a write", () => nodes.client.put({ key, value: Buffer.from("backed up") }));
    // An agent backs up at once only if its target is empty.
    const backUpAside = async (): Promise<string> => {
      const id = await nodes.backUp();
      cpSync(nodes.path("backups"), nodes.path("all"), { recursive: true });
      rmSync(nodes.path("backups"), { recursive: true });
      return id;
    };
    const backup = await backUpAside();
    const clusterIds = new Set([String((await read()).header?.clusterId)]);
    for (const warning of [/^$/, /restored from this backup before/]) {
      await nodes.wipe("n1");
      await nodes.restartAs("prod");
      const made = await quorate([
        ...["restore", "--layout=raft-node", `--from=${nodes.path("all")}`, `--backup=${backup}`],
        ...["--name=n1", "--initial-cluster=n1", "--cluster=prod", `--data-dir=${nodes.path("n1")}`],
      ]);
      expect(made).toMatchObject({ exitCode: 0, stderr: expect.stringMatching(warning) });
      nodes.start("n1", "--initial-cluster=n1");
      const { header, kvs } = await read();
      expect(Buffer.from(kvs[0]!.value!).toString()).toBe("backed up");
      clusterIds.add(String(header?.clusterId));
      await backUpAside();
    }
    expect(clusterIds.size).toBe(3);
  }, 180_000);
});

// Goal: a cluster without any member left can be restored at any revision in its backups, and never partly.
describe("a cluster that was destroyed", () => {
  let directory: TemporaryDirectory;
  let full: Manifest;
  let last: Manifest;
  /** A revision in the middle of the incremental backup. */
  let middle: number;
  let expected: { hash: number; compactRevision: string };
  let contents: string;
  let backups: string;

  beforeAll(async () => {
    directory = await temporaryDirectory("restore");
    backups = join(directory.path, "backups");
    const store = await DirectoryBlobStore.open(backups);
    await using source = await QuorateCluster.start({ members: 3 });
    const repository = new BackupRepository({ cluster: source.name, key: undefined }, { store });
    const client = new EtcdClient({ address: source.address() });
    const load = new WriteLoad({ prefix: "load/", writers: 4 }, client);
    await load.untilAcknowledged(100, 20_000);
    const { ID } = await client.leaseGrant({ TTL: 600 });
    await client.put({ key: Buffer.from("leased"), value: Buffer.from("v"), lease: ID });
    const compacted = Number((await client.put({ key: Buffer.from("mark") })).header?.revision);
    await client.compact({ revision: compacted - 20, physical: true });
    full = await backUp(source, repository);
    await load.untilAcknowledged(60, 20_000);
    middle = Number((await client.deleteRange({ key: Buffer.from("mark") })).header?.revision);
    await load.untilAcknowledged(60, 20_000);
    last = await backUp(source, repository, full);
    await load.stop();
    expect(load.failed).toEqual([]);
    expected = await hashAt(source.address(), middle);
    contents = JSON.stringify(await client.range({ ...EVERYTHING, revision: middle }).then(({ kvs }) => kvs));
    client.close();
  }, 180_000);

  afterAll(async () => {
    await directory?.[Symbol.asyncDispose]();
  });

  const restore = (dataDir: string, ...more: readonly string[]): Promise<ProcessResult> =>
    quorate(["restore", "--from", backups, "--cluster-of", full.cluster, "--data-dir", dataDir, ...more]);

  it("is restored at a revision in the middle, with equal HashKV, leases and reads, and takes writes", async () => {
    expect(middle).toBeGreaterThan(full.revision);
    expect(middle).toBeLessThan(last.revision);
    const place = await temporaryDirectory("restored");
    const made = await restore(
      join(place.path, "data"),
      "--layout",
      "dev",
      "--to-revision",
      `${middle}`,
      "--keep-revisions",
    );
    expect(made).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining(`HashKV at revision ${middle}: ${expected.hash}`),
    });

    await using cluster = await QuorateCluster.start({ members: 3, directory: place, keepData: true });
    for (const at of [middle, middle - 5])
      expect((await hashAt(cluster.address(), at)).compactRevision).toBe(expected.compactRevision);
    expect(await hashAt(cluster.address(), middle)).toEqual(expected);
    const client = new EtcdClient({ address: cluster.address() });
    const { kvs } = await client.range({ ...EVERYTHING, revision: middle });
    expect(JSON.stringify(kvs)).toBe(contents);
    const leased = kvs.find(({ key }) => Buffer.from(key ?? "").toString() === "leased");
    const { TTL } = await client.call(etcdMethods.leaseTimeToLive, { ID: leased?.lease ?? 0 });
    expect(Number(TTL)).toBeGreaterThan(0);

    const past = new EtcdWatch(cluster.address());
    past.create({ ...EVERYTHING, startRevision: middle - 5 });
    const { header } = await client.put({ key: Buffer.from("afterwards") });
    expect(Number(header?.revision)).toBeGreaterThan(middle);
    await eventually("the watch to go on behind what was restored", { withinMs: 5000 }, () =>
      past.events.some(({ kv }) => Buffer.from(kv?.key ?? "").toString() === "afterwards"),
    );
    past.close();
    for (const name of cluster.members) await cluster.control("kill", name);
    for (const name of cluster.members) await cluster.control("start", name);
    await cluster.untilWritable(20_000);
    client.close();
  }, 180_000);

  it("refuses watches and reads of earlier revisions after its revision was raised", async () => {
    const place = await temporaryDirectory("restored");
    const alone = await restore(join(place.path, "data"), "--layout", "dev", "--bump-revision", "1000");
    expect(alone).toMatchObject({ exitCode: 2, stderr: expect.stringContaining("belong together") });
    const bump = ["--bump-revision", "1000", "--mark-compacted"];
    expect(await restore(join(place.path, "data"), "--layout", "dev", ...bump)).toMatchObject({
      exitCode: 0,
    });

    await using cluster = await QuorateCluster.start({ members: 3, directory: place, keepData: true });
    const ahead = new EtcdWatch(cluster.address());
    ahead.create({ ...EVERYTHING, startRevision: last.revision + 500 });
    await eventually("the watcher to be told", { withinMs: 5000 }, () =>
      ahead.responses.some(
        ({ canceled, compactRevision }) => canceled && Number(compactRevision) >= last.revision + 1000,
      ),
    );
    ahead.close();
    const client = new EtcdClient({ address: cluster.address() });
    await expect(client.range({ ...EVERYTHING, revision: last.revision })).rejects.toMatchObject({
      code: 11,
    });
    const { kvs } = await client.range({ key: Buffer.from("leased") });
    expect(Number(kvs[0]?.modRevision)).toBeLessThanOrEqual(full.revision);
    client.close();
  }, 180_000);

  it("is restored by separate restores of its members", async () => {
    await using members = await MemberCluster.plan({ members: 3 });
    const token = ["--initial-cluster-token", "again"];
    const initial = members.initialMembers.map((name) => `${name}=${members.planOf(name).peerUrl}`).join();
    for (const name of members.initialMembers) {
      const { peerUrl, dataDir } = members.planOf(name);
      const flags = ["--name", name, "--initial-cluster", initial, "--initial-advertise-peer-urls", peerUrl];
      const made = await restore(
        dataDir,
        ...flags,
        ...token,
        "--to-revision",
        `${middle}`,
        "--keep-revisions",
      );
      expect(made).toMatchObject({ exitCode: 0 });
    }
    for (const name of members.initialMembers) members.start(name, ...token);
    const { address } = members.planOf("m1");
    await untilWritable(address, 30_000);
    for (const name of members.initialMembers)
      await eventually(`${name} to have what was restored`, { withinMs: 10_000 }, async () => {
        expect(await hashAt(members.planOf(name).address, middle)).toEqual(expected);
        return true;
      });
  }, 180_000);

  onLinuxAsRoot("on a volume of its own", () => {
    it("is restored into the root of a volume, which can't be replaced and is never empty", async () => {
      const volume = await smallFileSystem("1g", "data");
      const place = {
        path: dirname(volume.path),
        [Symbol.asyncDispose]: () => volume[Symbol.asyncDispose](),
      };
      mkdirSync(join(volume.path, "lost+found"));
      const made = await restore(
        volume.path,
        "--layout",
        "dev",
        "--members",
        "1",
        "--backup",
        full.id,
        "--keep-revisions",
      );
      expect(made).toMatchObject({ exitCode: 0, stderr: "" });
      await using cluster = await QuorateCluster.start({ members: 1, directory: place, keepData: true });
      const { hash } = await hashAt(cluster.address(), full.revision);
      expect(hash).toBe(full.hashKv?.hash);
    }, 120_000);
  });

  it("is never restored over existing data, from corrupt backups, or partly", async () => {
    const place = join(directory.path, "targets");
    mkdirSync(join(place, "full"), { recursive: true });
    writeFileSync(join(place, "full", "file"), "somebody's");
    mkdirSync(join(place, "other"));
    symlinkSync(join(place, "other"), join(place, "link"));
    const refuses = async (finished: Promise<ProcessResult>, text: string): Promise<void> => {
      const { exitCode, stderr } = await finished;
      expect(stderr).toContain(text);
      expect(stderr).not.toContain("    at ");
      expect(exitCode).not.toBe(0);
    };
    await refuses(restore(join(place, "full"), "--layout", "dev"), "it is not empty");
    await refuses(restore(join(place, "link"), "--layout", "dev"), "it is a symbolic link");
    await refuses(restore(join(place, "new"), "--layout", "dev", "--to-revision", "3"), "Available:");
    await refuses(
      restore(join(place, "new"), "--layout", "dev", "--backup", "../../etc"),
      "There is no backup",
    );
    const ids = ["--name", "a", "--member-id", "77", "--cluster", "again", "--initial-cluster", "a=77"];
    const former = ["--layout", "raft-node", "--cluster-id", full.clusterId.toString(16), ...ids];
    await refuses(restore(join(place, "new"), ...former), "the former cluster");

    const corrupt = join(directory.path, "damaged");
    cpSync(backups, corrupt, { recursive: true });
    const data = join(corrupt, full.cluster, last.id, "data");
    writeFileSync(data, Buffer.alloc(200));
    const half = quorate([
      ...["restore", "--from", corrupt, "--cluster-of", full.cluster, "--layout", "dev"],
      ...["--data-dir", join(place, "other")],
    ]);
    await refuses(half, "Cannot use backup");
    expect(readdirSync(place).toSorted()).toEqual(["full", "link", "other"]);
    expect(readdirSync(join(place, "other"))).toEqual([]);
    rmSync(corrupt, { recursive: true });
  }, 180_000);
});
