import { existsSync, readFileSync } from "node:fs";
import { cp, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { createHash } from "node:crypto";
import { join } from "node:path";
import { DatabaseReader, readFromMemory } from "@quorate/etcd-data";
import type { etcdserverpb } from "@quorate/protocol";

import { ControlPlane, missingPrograms } from "../../compatibility/clients/kubernetes/control-plane";
import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { killAndWait, run, succeed } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdMembers } from "../../harness/etcd-members";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { grpcTls } from "../../harness/grpc-tls";
import { writeCertificates } from "../../harness/kubeadm-members";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { MixedLoad } from "./mixed-load";
import { WriteLoad } from "../support/write-load";

const WITHIN_MS = 60_000;
/** Exit code for a data directory that a member can't use. */
const DATA_DIRECTORY = 73;
const DIRECTORY_IN_USE = 75;
/** Everything that clients can read up to a revision. */
async function contentsOf(client: EtcdClient, address: string, upTo: number) {
  const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
  const { kvs } = await client.range({ ...everything, revision: upTo });
  const { members, header } = await client.memberList();
  return {
    keys: kvs.map(keyValueText),
    events: await eventsOf(address, upTo),
    members: members
      .map(({ ID, name, peerURLs, clientURLs }) => [`${ID}`, name, peerURLs, clientURLs])
      .sort((one, other) => (`${one[0]}` < `${other[0]}` ? -1 : 1)),
    cluster: `${header?.clusterId}`,
  };
}

/**
 * All events after the oldest revision that is left. Older etcds lose the deletes of that revision itself;
 * newer ones and Quorate keep them.
 */
async function eventsOf(address: string, upTo: number): Promise<string[]> {
  const watch = new EtcdWatch(address);
  try {
    const range = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
    watch.create({ ...range, startRevision: 1 });
    await watch.untilCreated();
    await eventually("the first answer", { withinMs: WITHIN_MS }, () => watch.responses.length > 1);
    const compacted = watch.responses.find(({ canceled }) => canceled)?.compactRevision;
    if (compacted !== undefined)
      watch.create({ ...range, startRevision: Number(compacted) + 1, prevKv: true });
    const events = () => watch.events.filter(({ kv }) => Number(kv?.modRevision) <= upTo);
    await eventually("the newest event", { withinMs: WITHIN_MS }, () =>
      events().some(({ kv }) => Number(kv?.modRevision) === upTo),
    );
    return events().map(
      ({ type, kv, prevKv }) => `${type} ${keyValueText(kv!)} before: ${prevKv && keyValueText(prevKv)}`,
    );
  } finally {
    watch.close();
  }
}

function keyValueText(
  kv: {
    readonly [field in "createRevision" | "modRevision" | "version" | "lease"]?: unknown;
  } & { readonly key?: Uint8Array | null; readonly value?: Uint8Array | null },
): string {
  const { key, value, createRevision, modRevision, version, lease } = kv;
  return [textOf(key), createRevision, modRevision, version, lease, textOf(value).slice(0, 20)].join(" ");
}

function textOf(bytes: Uint8Array | null | undefined): string {
  return Buffer.from(bytes ?? []).toString();
}

/** The TTL of each lease, by its id, and whether exactly the keys with a lease are attached to one. */
async function leasesOf(client: EtcdClient) {
  const { leases } = await client.call(etcdMethods.leases, {});
  const ttls = new Map<string, number>();
  const attached: string[] = [];
  for (const { ID } of leases) {
    const { grantedTTL, keys } = await client.call(etcdMethods.leaseTimeToLive, { ID: ID ?? 0, keys: true });
    ttls.set(`${ID}`, Number(grantedTTL));
    attached.push(...keys.map((key) => `${textOf(key)} ${ID}`));
  }
  const { kvs } = await client.range({ key: Buffer.from([0]), rangeEnd: Buffer.from([0]) });
  const expected = kvs
    .filter(({ lease }) => `${lease}` !== "0")
    .map(({ key, lease }) => `${textOf(key)} ${lease}`);
  return { ttls, isWhole: attached.sort().join() === expected.sort().join() };
}

/** Covers all that etcd reads. The mark of a takeover lies behind the last page of the database. */
async function digestOf(directory: string): Promise<string> {
  const hash = createHash("sha256");
  for (const name of (await readdir(directory, { recursive: true })).sort()) {
    if (!/\.(?:snap|wal)$|(?:^|[./])db$/.test(name)) continue;
    const bytes = await readFile(join(directory, name));
    const meta = name.endsWith("db") ? new DatabaseReader({ readAt: readFromMemory(bytes) }).meta : undefined;
    hash.update(name).update(bytes.subarray(0, meta && meta.highWater * meta.pageBytes));
  }
  return hash.digest("hex");
}

// Goal: nothing that etcd has acknowledged is missing, and clients notice only a pause. Method: a real etcd
// runs under load with the command lines of the members. Copies of its directories show afterwards what etcd
// itself would have. The tests build on each other.
whereEtcdIsInstalled("a cluster that etcd has left", () => {
  let members: MemberCluster;
  let etcd: EtcdMembers;
  let load: MixedLoad;
  const clients = new Map<string, EtcdClient>();
  const addressOf = (name: string): string => members.planOf(name).address;

  async function serving(name: string): Promise<void> {
    await eventually(`${name} to serve\n${members.logOf(name)}`, { withinMs: WITHIN_MS }, async () => {
      await clients.get(name)!.range({ key: Buffer.from("probe") }, 2000);
      return true;
    });
  }

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 3, flags: ["--snapshot-count", "400"] });
    etcd = new EtcdMembers(members);
    for (const name of members.initialMembers)
      clients.set(name, new EtcdClient({ address: addressOf(name) }));
  });

  afterAll(async () => {
    await load?.stop();
    for (const client of clients.values()) client.close();
    await etcd?.[Symbol.asyncDispose]();
    await members?.[Symbol.asyncDispose]();
  }, 30_000);

  it("goes on with every key, revision, lease and member", async () => {
    for (const name of members.initialMembers) etcd.start(name);
    for (const name of members.initialMembers) await serving(name);
    load = new MixedLoad([...clients.values()], 4);
    await load.untilAcknowledged(250, WITHIN_MS);
    await etcd.end("m1", "SIGKILL");
    const digests = new Map([["m1", await digestOf(members.planOf("m1").dataDir)]]);
    // The others still serve as etcd.
    members.start("m1");
    await load.untilAcknowledged(250, WITHIN_MS);
    await eventually("m1 to name the members that it waits for", { withinMs: WITHIN_MS }, () =>
      /waiting for m2, m3: a majority/.test(members.logOf("m1")),
    );
    await Promise.all([etcd.end("m2", "SIGKILL"), etcd.end("m3", "SIGTERM")]);
    await load.stop();

    for (const name of ["m2", "m3"]) {
      const { dataDir } = members.planOf(name);
      digests.set(name, await digestOf(dataDir));
      await cp(dataDir, `${dataDir}.copy`, { recursive: true });
      etcd.start(name, `${dataDir}.copy`);
    }
    await serving("m2");
    const expected = await contentsOf(clients.get("m2")!, addressOf("m2"), load.revision);
    for (const name of ["m2", "m3"]) await etcd.end(name, "SIGKILL");

    members.start("m2");
    members.start("m3");
    // m1 lacks the end of the log, and must not answer without it.
    const first = members.initialMembers.map((name) =>
      eventually(`${name} to answer`, { withinMs: WITHIN_MS }, () =>
        clients.get(name)!.range({ key: Buffer.from("load/1"), serializable: true }, 1000),
      ),
    );
    for (const { header } of await Promise.all(first))
      expect(Number(header?.revision)).toBeGreaterThanOrEqual(load.revision);
    for (const name of members.initialMembers) await serving(name);
    for (const name of members.initialMembers) {
      const found = await eventually(`${name} to list all members`, { withinMs: WITHIN_MS }, async () => {
        const contents = await contentsOf(clients.get(name)!, addressOf(name), load.revision);
        return JSON.stringify(contents.members) === JSON.stringify(expected.members) && contents;
      });
      expect(found).toEqual(expected);
      const { ttls, isWhole } = await leasesOf(clients.get(name)!);
      expect(isWhole).toBe(true);
      expect([...ttls]).toEqual(expect.arrayContaining([...load.leases]));
    }
    expect(load.leases.size).toBeGreaterThan(3);
    const events = new Set(expected.events.map((event) => event.split(" ").slice(1, 4).join(" ")));
    expect(events.size).toBeGreaterThan(100);
    const oldest = Math.min(...expected.events.map((event) => Number(event.split(" ")[3])));
    const lost = load.puts.filter(
      ({ key, revision }) =>
        revision > oldest &&
        ![...events].some((event) => event.startsWith(`${key} `) && event.endsWith(` ${revision}`)),
    );
    expect(lost).toEqual([]);
    for (const name of members.initialMembers) {
      expect(await digestOf(members.planOf(name).dataDir)).toBe(digests.get(name));
      expect(members.logOf(name)).toContain("took over the data of etcd");
    }
  }, 240_000);

  it("lets watches and writes go on after their last revision", async () => {
    const watch = new EtcdWatch(addressOf("m2"));
    watch.create({ key: Buffer.from("after"), startRevision: load.revision + 1 });
    const { header } = await clients.get("m1")!.range({ key: Buffer.from("after") });
    const written = await clients.get("m3")!.put({ key: Buffer.from("after"), value: Buffer.from("etcd") });
    await eventually("the event", { withinMs: WITHIN_MS }, () => watch.events.length > 0);
    watch.close();
    expect(Number(written.header?.revision)).toBe(Number(header?.revision) + 1);
    expect(watch.events.map(({ kv }) => `${kv?.modRevision}`)).toEqual([`${written.header?.revision}`]);
  });

  it("keeps etcd from starting by accident, and that attempt changes nothing", async () => {
    const { dataDir } = members.planOf("m1");
    await members.stop("m1");
    const before = await digestOf(dataDir);
    expect(await etcd.runToEnd("m1")).toMatch(/^1 .*both member and proxy/is);
    expect(await digestOf(dataDir)).toBe(before);
    members.start("m1");
    await serving("m1");
  }, 120_000);

  it("can go back to etcd, and is then not mixed up with it", async () => {
    for (const name of members.initialMembers) await members.stop(name);
    for (const name of members.initialMembers) await rm(join(members.planOf(name).dataDir, "proxy"));
    for (const name of members.initialMembers) etcd.start(name);
    for (const name of members.initialMembers) await serving(name);
    const { kvs } = await clients.get("m1")!.range({ key: Buffer.from("after") });
    expect(kvs).toEqual([]);
    for (const name of members.initialMembers) await etcd.end(name, "SIGTERM");

    members.start("m1");
    expect(await members.ended("m1")).toBe(DATA_DIRECTORY);
    expect(members.logOf("m1")).toMatch(
      /etcd has run again .* The data of etcd are newer .* move .*m1\/quorate away/,
    );
    for (const name of members.initialMembers) {
      const { dataDir } = members.planOf(name);
      await rename(join(dataDir, "member"), join(dataDir, "member.etcd"));
      members.start(name);
    }
    for (const name of members.initialMembers) await serving(name);
    expect((await clients.get("m2")!.range({ key: Buffer.from("after") })).kvs).toHaveLength(1);
  }, 120_000);
});

whereEtcdIsInstalled("a folder of a single etcd", () => {
  let members: MemberCluster;
  let etcd: EtcdMembers;
  let client: EtcdClient;

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1 });
    etcd = new EtcdMembers(members);
    client = new EtcdClient({ address: members.planOf("m1").address });
  });

  afterAll(async () => {
    client?.close();
    await etcd?.[Symbol.asyncDispose]();
    await members?.[Symbol.asyncDispose]();
  });

  const serving = (): Promise<unknown> =>
    eventually("m1 to serve", { withinMs: WITHIN_MS }, () => client.range({ key: Buffer.from("key") }, 2000));

  async function etcdctl(...args: readonly string[]): Promise<void> {
    const environment = { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: members.planOf("m1").address };
    const { exitCode, stderr } = await run("etcdctl", args, { timeoutMs: WITHIN_MS, environment });
    expect(`${exitCode} ${stderr}`).toMatch(/^0 /);
  }

  it("is refused while etcd runs, and opened as `snapshot restore` has made it", async () => {
    const { dataDir, peerUrl } = members.planOf("m1");
    etcd.start("m1");
    await serving();
    const { ID } = await client.leaseGrant({ TTL: 5000 });
    for (const value of ["one", "two", "three"])
      await client.put({ key: Buffer.from("key"), value: Buffer.from(value), lease: ID });
    await client.deleteRange({ key: Buffer.from("none") });
    await client.compact({ revision: 3 });
    const saved = `${dataDir}.db`;
    await etcdctl("snapshot", "save", saved);

    const free = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    members.start("m1", "--listen-client-urls", free[0]!, "--listen-peer-urls", free[1]!);
    expect(await members.ended("m1")).toBe(DIRECTORY_IN_USE);
    expect(members.logOf("m1")).toContain("etcd runs there");
    await etcd.end("m1", "SIGKILL");

    await members.wipe("m1");
    const cluster = ["--initial-cluster", `m1=${peerUrl}`, "--initial-advertise-peer-urls", peerUrl];
    await etcdctl("snapshot", "restore", saved, "--data-dir", dataDir, "--name", "m1", ...cluster);
    members.start("m1");
    await serving();
    const { kvs, header } = await client.range({ key: Buffer.from("key") });
    expect(kvs.map(keyValueText)).toEqual([`key 2 4 3 ${ID} three`]);
    expect(Number(header?.revision)).toBeGreaterThan(1e9);
    const { grantedTTL, keys } = await client.call(etcdMethods.leaseTimeToLive, { ID: ID ?? 0, keys: true });
    expect([`${grantedTTL}`, keys.map(textOf)]).toEqual(["5000", ["key"]]);
  }, 120_000);

  it("then keeps all writes when kubeadm's backup of the running member is copied back", async () => {
    const { dataDir } = members.planOf("m1");
    const backup = `${dataDir}.backup`;
    await cp(dataDir, backup, { recursive: true });
    await client.put({ key: Buffer.from("after the backup") });
    await members.stop("m1");
    members.start("m1");
    await serving();
    await client.put({ key: Buffer.from("after the upgrade") });
    await members.stop("m1");

    await rm(join(dataDir, "member"), { recursive: true });
    await cp(backup, dataDir, { recursive: true });
    members.start("m1");
    await serving();
    const { kvs } = await client.range({ key: Buffer.from("a"), rangeEnd: Buffer.from("z") });
    expect(kvs.map(({ key }) => textOf(key))).toEqual(["after the backup", "after the upgrade", "key"]);
    expect(members.logOf("m1")).toContain("an earlier copy was copied over this database");
  }, 120_000);
});

// Goal: prepared data give what etcd has at its end, whatever has happened since, or else they are not used.
// The tests build on each other.
whereEtcdIsInstalled("the prepared folder of a single etcd", () => {
  let members: MemberCluster;
  let etcd: EtcdMembers;
  let client: EtcdClient;
  let revision: number;
  let expected: Awaited<ReturnType<typeof contentsOf>>;
  let leases: Awaited<ReturnType<typeof leasesOf>>;
  const directory = (): string => members.planOf("m1").dataDir;
  const prepared = (dataDir = directory()): string => join(dataDir, "quorate", "prepared");
  const serving = (): Promise<unknown> =>
    eventually("m1 to serve", { withinMs: WITHIN_MS }, () => client.range({ key: Buffer.from("key") }, 2000));
  const put = (key: string, lease: etcdserverpb.PutRequest["lease"] = 0): Promise<unknown> =>
    client.put({ key: Buffer.from(key), value: Buffer.alloc(20_000, key), lease });
  const range = (prefix: string) => ({ key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`) });
  const compactAll = async (): Promise<void> => {
    const { header } = await client.put({ key: Buffer.from("compacted") });
    await client.compact({ revision: header!.revision!, physical: true });
  };

  async function takeover(...words: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await members.takeover("m1", ...words).ended;
    return `${exitCode} ${stdout}${stderr}`;
  }

  async function noteAndKillEtcd(): Promise<void> {
    revision = Number((await client.put({ key: Buffer.from("last") })).header?.revision);
    expected = await contentsOf(client, members.planOf("m1").address, revision);
    leases = await leasesOf(client);
    await etcd.end("m1", "SIGKILL");
  }

  /**
   * Starts a member on a copy of the stopped etcd's directory.
   *
   * @returns Its log.
   */
  async function servesAllAfter(change: (dataDir: string) => Promise<unknown>): Promise<string> {
    const dataDir = `${directory()}.copy`;
    await succeed("cp", ["-a", directory(), dataDir]);
    await change(dataDir);
    members.start("m1", "--data-dir", dataDir);
    await serving();
    expect(await contentsOf(client, members.planOf("m1").address, revision)).toEqual(expected);
    expect(await leasesOf(client)).toEqual(leases);
    expect(await readdir(join(dataDir, "quorate"))).not.toContain("prepared");
    await members.kill("m1");
    await rm(dataDir, { recursive: true });
    return members.logOf("m1");
  }

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1, flags: ["--snapshot-count", "100"] });
    etcd = new EtcdMembers(members);
    client = new EtcdClient({ address: members.planOf("m1").address });
  });

  afterAll(async () => {
    client?.close();
    await etcd?.[Symbol.asyncDispose]();
    await members?.[Symbol.asyncDispose]();
  });

  it("is made in spite of kills, compactions and a defragmentation, and has etcd's hash", async () => {
    etcd.start("m1");
    await serving();
    await Promise.all(Array.from({ length: 100 }, (_, at) => put(`old/${at % 4}/${at}`)));
    const record = (): Promise<string> => readFile(join(prepared(), "prepared.json"), "utf8");
    const slow = members.takeover("m1", "prepare", "--rate", "1KiB");
    await eventually("the first step", { withinMs: WITHIN_MS }, async () => {
      const logs = (await readdir(join(prepared(), "state"))).filter((name) => name.endsWith(".log"));
      return (await stat(join(prepared(), "state", logs[0]!))).size > 500_000;
    });
    expect(await takeover("prepare")).toMatch(/^1 Error: Another process prepares/);
    await killAndWait(slow.child);
    await cp(prepared(), `${directory()}.half`, { recursive: true });
    // Some of these keys are copied already, and nothing is left of their deletes.
    await client.deleteRange(range("old/0/"));
    await compactAll();
    await client.call(etcdMethods.defragment, {});

    const load = new MixedLoad([client], 2);
    await load.untilAcknowledged(100, WITHIN_MS);
    const before = await record();
    const killed = members.takeover("m1", "prepare", "--follow", "--rate=0");
    await eventually("a step", { withinMs: WITHIN_MS, everyMs: 1 }, async () => (await record()) !== before);
    await killAndWait(killed.child);
    const underLoad = await takeover("prepare", "--rate=0");
    await load.stop();
    // This load may compact faster than the copy is verified.
    expect(underLoad).toMatch(/^0 (?:(?:Verified|Not verified).*\n)?Prepared member /);
    expect(await takeover("prepare", "--hash-kv")).toMatch(
      /^0 Verified: the hash .* as etcd's HashKV.\nPrepared/,
    );
    expect(await takeover("prepare")).toContain("(0 revisions were new)");
  }, 120_000);

  it("is not changed by a check, which names all that is refused at once", async () => {
    await client.call(etcdMethods.alarm, { action: 1, alarm: 2, memberID: 1 });
    const flags = ["--proxy", "on", "--election-timeout", "soon", "--backend-batch-limit", "5"];
    flags.push("--unknown-switch", "--unknown-number", "1");
    const said = await eventually("the alarm", { withinMs: WITHIN_MS }, async () => {
      const text = await takeover("check", "-o", "json", ...flags);
      return text.includes("CORRUPT") && text;
    });
    await client.call(etcdMethods.alarm, { action: 2, alarm: 2, memberID: 1 });
    const { findings } = JSON.parse(said.slice(2)) as { findings: Record<string, string>[] };
    const lines = findings.map(({ subject, state, text }) => `${subject} ${state}: ${text}`).join("\n");
    expect(said).toMatch(/^1 /);
    for (const line of [
      /^flags error: .*--proxy/m,
      /^flags error: .*--election-timeout/m,
      /^flags error: .*--unknown-switch/m,
      /^flags error: .*--unknown-number/m,
      /^flags warning: .*--backend-batch-limit/m,
      /^refused error: .*CORRUPT/m,
      /^room ok: up to /m,
      /^prepared data ok: up to revision/m,
      /^outage ok: about \d+ s without a preparation, \d+ s with/m,
    ])
      expect(lines).toMatch(line);
    const files = (): Promise<string> =>
      succeed("find", [join(directory(), "quorate"), "-printf", "%p %s %T@\n"]);
    const before = await files();
    expect(await takeover("check")).toMatch(/^0 /);
    expect(await files()).toBe(before);
  }, 120_000);

  it("is brought up to date at the switch, also with deletes of which a compaction has left nothing", async () => {
    const [{ ID: early }, { ID: late }] = [
      await client.leaseGrant({ TTL: 900 }),
      await client.leaseGrant({ TTL: 901 }),
    ];
    await put("leased/early", early);
    await put("leased/later");
    await client.call(etcdMethods.hashKv, {}); // etcd commits to its database for this
    expect(await takeover("prepare")).toMatch(/^0 Prepared/);
    await put("leased/later", late);
    for (const ID of [early, late]) await client.leaseRevoke({ ID });
    await client.deleteRange(range("old/1/"));
    await client.txn({
      success: [{ requestTxn: { success: [{ requestDeleteRange: { key: Buffer.from("old/2/2") } }] } }],
    });
    await client.deleteRange({ key: Buffer.from("old/3/3") });
    await compactAll();
    await put("old/1/1", (await client.leaseGrant({ TTL: 902 })).ID);
    await noteAndKillEtcd();

    const log = await servesAllAfter(() => Promise.resolve());
    expect(log).toContain("going on from the prepared data");
    expect(log).not.toContain("are not used");
  }, 120_000);

  it("has all data after kills at the steps of the switch, and so has etcd", async () => {
    const killAt = async (dataDir: string, ...steps: readonly ((at: string) => boolean)[]): Promise<void> => {
      const digest = await digestOf(join(dataDir, "member"));
      for (const hasCome of steps) {
        members.start("m1", "--data-dir", dataDir);
        await eventually("the step", { withinMs: WITHIN_MS, everyMs: 1 }, () =>
          hasCome(join(dataDir, "quorate")),
        );
        await members.kill("m1");
      }
      expect(await digestOf(join(dataDir, "member"))).toBe(digest);
    };
    const hasBegun = (at: string): boolean => existsSync(join(at, "takeover.json"));
    const catchesUp = (): boolean => members.logOf("m1").includes("going on from the prepared data");
    const appliesLog = (at: string): boolean => !existsSync(join(at, "prepared", "prepared.json"));
    const createsLog = (at: string): boolean => existsSync(join(at, "member", "raft"));
    await servesAllAfter((dataDir) => killAt(dataDir, hasBegun, catchesUp));
    await servesAllAfter((dataDir) => killAt(dataDir, appliesLog));
    await servesAllAfter((dataDir) => killAt(dataDir, createsLog));
  }, 240_000);

  async function flipByteOfTable(dataDir: string): Promise<void> {
    const state = join(prepared(dataDir), "state");
    const path = join(
      state,
      (await readdir(state)).find((name) => name.endsWith(".sst"))!,
    );
    const bytes = await readFile(path);
    bytes[10]! ^= 1;
    await writeFile(path, bytes);
  }

  async function replaceBy(other: string, dataDir: string): Promise<void> {
    await rm(prepared(dataDir), { recursive: true });
    await succeed("cp", ["-a", other, prepared(dataDir)]);
  }

  /** With the same flags, another etcd gets the same ids. */
  async function ofAnotherEtcd(dataDir: string): Promise<void> {
    const other = `${directory()}.other`;
    etcd.start("m1", other);
    await serving();
    await put("foreign");
    await compactAll();
    const following = members.takeover("m1", "prepare", "--follow", "--data-dir", other);
    await eventually("it to follow", { withinMs: WITHIN_MS }, () =>
      following.output.stdout.includes("Following"),
    );
    await put("foreign");
    await etcd.end("m1", "SIGTERM");
    const { exitCode, stdout } = await following.ended;
    expect(`${exitCode} ${stdout}`).toMatch(/^0 .*etcd has stopped. Prepared up to revision 4./s);
    await replaceBy(prepared(other), dataDir);
  }

  it.each([
    ["damaged", flipByteOfTable, "they are corrupt"],
    ["half made", (dataDir: string) => replaceBy(`${directory()}.half`, dataDir), "they are half made"],
    ["of another cluster with the same ids", ofAnotherEtcd, "etcd's log does not go on from them"],
  ])(
    "is converted anew if the prepared data are %s",
    async (_, change, why) => {
      expect(await servesAllAfter(change)).toContain(`the prepared data are not used: ${why}`);
    },
    120_000,
  );

  it("is used after etcd has deleted its log, unless the last prepared row is compacted, too", async () => {
    etcd.start("m1");
    await serving();
    // etcd commits to its database before it hashes.
    const prepareUpTo = async (key: string): Promise<void> => {
      await put(key);
      await client.call(etcdMethods.hashKv, {});
      expect(await takeover("prepare")).toMatch(/^0 Prepared/);
    };
    await prepareUpTo("old/2/gone");
    await succeed("cp", ["-a", prepared(), `${directory()}.old`]);
    await prepareUpTo("stays");
    await client.deleteRange(range("old/2/"));
    // These fill a file of the log, and change nothing. Then etcd writes a snapshot, and needs that file no
    // more.
    const large = { requestPut: { key: Buffer.from("never"), value: Buffer.alloc(1e6) } };
    for (let at = 0; at < 66; at += 1) await client.txn({ failure: [large] });
    await Promise.all(Array.from({ length: 250 }, () => client.put({ key: Buffer.from("small") })));
    await compactAll();
    await noteAndKillEtcd();
    const wal = join(directory(), "member", "wal");
    await rm(join(wal, (await readdir(wal)).filter((name) => name.endsWith(".wal")).sort()[0]!));

    expect(await servesAllAfter(() => Promise.resolve())).not.toContain("are not used");
    const log = await servesAllAfter((dataDir) => replaceBy(`${directory()}.old`, dataDir));
    expect(log).toContain("the prepared data are not used: they are too old");
  }, 120_000);
});

/**
 * Kubernetes' default is 10. Other tests run beside this one, so the benchmark has the time of the outage.
 */
const RENEW_SECONDS = Number(process.env["TAKEOVER_RENEW_SECONDS"] ?? 40);
const missing = missingPrograms();
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

interface Election {
  readonly spec: {
    readonly holderIdentity: string;
    readonly leaseTransitions: number;
    readonly renewTime: string;
  };
}

// Goal: a prepared switch is a short pause for everybody who uses the cluster, and for nobody a loss.
whereEtcdIsInstalled("three prepared etcds with TLS and users, under Kubernetes", () => {
  (missing.length === 0 ? it : it.skip)(
    "lose no write, event, lease or election in the switch",
    async () => {
      await using stack = new AsyncDisposableStack();
      const pki = stack.use(await temporaryDirectory("pki")).path;
      writeCertificates(pki);
      const [ca, cert, key] = ["ca.crt", "client.crt", "client.key"].map((name) => join(pki, name)) as [
        string,
        string,
        string,
      ];
      const flagsOf = (prefix: string, name: string): string[] => [
        ...[`--${prefix}cert-file=${pki}/${name}.crt`, `--${prefix}key-file=${pki}/${name}.key`],
        ...[`--${prefix}trusted-ca-file=${ca}`, `--${prefix}client-cert-auth`],
      ];
      const flags = [...flagsOf("", "server"), ...flagsOf("peer-", "peer"), "--bcrypt-cost=4"];
      const members = stack.use(await MemberCluster.plan({ members: 3, isEncrypted: true, flags }));
      const etcd = stack.use(new EtcdMembers(members));
      const names = members.initialMembers;
      const files = { ca: readFileSync(ca), key: readFileSync(key), cert: readFileSync(cert) };
      const tls = grpcTls({ ...files, allowPartialTrustChain: true });
      const urls = members.plans.map(({ address }) => `https://${address}`);
      const clients = members.plans.map(({ address }) =>
        stack.adopt(new EtcdClient({ address, tls }), (each) => each.close()),
      );
      const [client] = clients as [EtcdClient];
      const etcdctl = async (words: string, url = urls[0]!): Promise<string> => {
        const access = [
          "--endpoints",
          url,
          "--cacert",
          ca,
          "--cert",
          cert,
          "--key",
          key,
          "--dial-timeout=30s",
          "--command-timeout=30s",
        ];
        const { exitCode, stdout, stderr } = await run("etcdctl", [...access, ...words.split(" ")], {
          timeoutMs: WITHIN_MS,
          environment: { ETCDCTL_API: "3" },
        });
        return `${exitCode} ${stdout}${stderr}`;
      };
      const administer = async (...commands: readonly string[]): Promise<void> => {
        for (const words of commands) expect(await etcdctl(words)).toMatch(/^0 /);
      };

      for (const name of names) etcd.start(name);
      await eventually("etcd to serve", { withinMs: WITHIN_MS }, () =>
        client.put({ key: Buffer.from("app/a") }, 2000),
      );
      // The name in the clients' certificate is "client".
      await administer(
        "role add root",
        "user add root:secret",
        "user add client --no-password",
        "user add early:secret",
      );
      await administer("user grant-role root root", "user grant-role client root", "auth enable");
      const plane = stack.use(
        await ControlPlane.start({
          endpoints: [urls],
          flags: [`--etcd-cafile=${ca}`, `--etcd-certfile=${cert}`, `--etcd-keyfile=${key}`],
          controllerFlags: [
            ...[
              "--controllers=namespace",
              "--leader-elect=true",
              `--leader-elect-renew-deadline=${RENEW_SECONDS}s`,
            ],
            `--leader-elect-lease-duration=${1.5 * RENEW_SECONDS}s`,
          ],
        }),
      );
      const election = async (): Promise<Election["spec"]> => {
        const path = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
        return (JSON.parse(await plane.get(0, path)) as Election).spec;
      };
      const loads = clients.map((each, at) =>
        stack.adopt(new WriteLoad({ prefix: `written/${at}/`, writers: 1, pace: "calm" }, each), (load) =>
          load.stop(),
        ),
      );
      const written = { key: Buffer.from("written/"), rangeEnd: Buffer.from("written0") };
      const watchFrom = (name: string, startRevision: number): EtcdWatch => {
        const watch = stack.adopt(new EtcdWatch(members.planOf(name).address, {}, undefined, tls), (each) =>
          each.close(),
        );
        watch.create({ ...written, startRevision });
        return watch;
      };
      const before = watchFrom("m2", 1);
      const { ID } = await client.leaseGrant({ TTL: RENEW_SECONDS });
      await client.put({ key: Buffer.from("leased"), lease: ID });
      const renewed: number[] = [];
      const renew = (): Promise<unknown> =>
        client.leaseKeepAlive([{ ID }]).then(
          (responses) => responses.map(({ TTL }) => renewed.push(Number(TTL))),
          () => undefined,
        );
      stack.adopt(
        setInterval(() => void renew(), 500),
        clearInterval,
      );

      // Two follow to the end, and the prepared data of the third grow stale.
      const following = ["m1", "m2"].map((name) => members.takeover(name, "prepare", "--follow"));
      expect((await members.takeover("m3", "prepare").ended).stdout).toMatch(/as etcd's HashKV.\nPrepared/);
      for (const { output } of following)
        await eventually("it to follow", { withinMs: WITHIN_MS }, () => output.stdout.includes("Following"));
      await administer(
        "user delete early",
        "user add late:secret",
        "role add app",
        "user grant-role late app",
      );
      await administer("role grant-permission app read app/ --prefix");
      const elected = await eventually("a controller to be elected", { withinMs: WITHIN_MS }, election);
      for (const load of loads) await load.untilAcknowledged(20, WITHIN_MS);

      await Promise.all(names.map((name) => etcd.end(name, "SIGKILL")));
      members.startInitialMembers();
      for (const load of loads) await load.untilAcknowledged(20, WITHIN_MS);
      const [switchedAt, renewals] = [Date.now(), renewed.length];
      for (const { ended } of following) expect((await ended).exitCode).toBe(0);
      for (const name of names) {
        expect(members.logOf(name)).toMatch(/going on from the prepared data.*took over the data of etcd/s);
        expect(members.logOf(name)).not.toMatch(/are not used|gets a snapshot/);
      }

      const since = await eventually(
        "the controller to renew its election",
        { withinMs: WITHIN_MS },
        async () => {
          const now = await election();
          return Date.parse(now.renewTime) > switchedAt && now;
        },
      );
      expect(since).toEqual({ ...elected, renewTime: since.renewTime });
      await plane.kubectl(0, ["create", "namespace", "after"]);
      await eventually("the lease to be renewed", { withinMs: WITHIN_MS }, () => renewed.length > renewals);
      expect(new Set(renewed)).toEqual(new Set([RENEW_SECONDS]));
      for (const load of loads) await load.stop();
      for (const [at, each] of clients.entries()) {
        for (const load of loads) expect(await load.violations(each)).toEqual([]);
        expect((await each.range({ key: Buffer.from("leased") })).kvs).toHaveLength(1);
        expect(await etcdctl("--user late:secret get app/a", urls[at])).toMatch(/^0 app\/a/);
      }
      expect(await etcdctl("--user late:secret get leased")).toMatch(/^1 .*permission denied/s);
      expect(await etcdctl("--user early:secret get app/a")).toMatch(/authentication failed/);

      expect(before.ended).toBeDefined();
      const after = watchFrom("m3", Number(before.events.at(-1)!.kv!.modRevision) + 1);
      const stored = (await client.range(written)).kvs.map(({ modRevision }) => Number(modRevision));
      const seen = (): number[] =>
        [...before.events, ...after.events].map(({ kv }) => Number(kv?.modRevision));
      await eventually("all events", { withinMs: WITHIN_MS }, () => seen().length >= stored.length);
      expect(seen()).toEqual(stored.sort((one, other) => one - other));
      const revision = stored.at(-1)!;
      const hashes = await Promise.all(clients.map((each) => each.call(etcdMethods.hashKv, { revision })));
      expect(new Set(hashes.map(({ hash }) => hash)).size).toBe(1);
    },
    360_000,
  );
});
