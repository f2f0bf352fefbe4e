import { readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { run } from "../../harness/child-process";
import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdMembers } from "../../harness/etcd-members";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";

const WITHIN_MS = 60_000;
const KEYS = 20;
/** Exit code for a data directory that a member can't use. */
const DATA_DIRECTORY = 73;

// Goal: whoever ends while the members take the data of etcd over, there is one history with every key. The
// steps are in docs/internals/data-of-etcd.md.
whereEtcdIsInstalled("members that end during a takeover", () => {
  it("go on with the same source, and never come back without their data", async () => {
    await using members = await MemberCluster.plan({ members: 3 });
    await using etcd = new EtcdMembers(members);
    const names = members.initialMembers;
    const put = (name: string, key: string): Promise<unknown> =>
      eventually(`${name} to take ${key}`, { withinMs: WITHIN_MS }, async () => {
        const client = new EtcdClient({ address: members.planOf(name).address });
        try {
          return await client.put({ key: Buffer.from(key) }, 2000);
        } finally {
          client.close();
        }
      });
    const says = (name: string, text: string): Promise<unknown> =>
      eventually(`${name} to say "${text}"`, { withinMs: WITHIN_MS, everyMs: 1 }, () =>
        members.logOf(name).includes(text),
      );

    for (const name of names) etcd.start(name);
    for (let at = 0; at < KEYS; at += 1) await put(names[0]!, `key ${at}`);
    const prepared = await Promise.all(names.map((name) => members.takeover(name, "prepare").ended));
    expect(prepared.map(({ exitCode }) => exitCode)).toEqual([0, 0, 0]);
    for (const name of names) await etcd.end(name, "SIGKILL");

    for (const name of names) members.start(name);
    const source = await eventually("a source", { withinMs: WITHIN_MS, everyMs: 1 }, () =>
      names.find((name) => members.logOf(name).includes("taking over the data of etcd")),
    );
    await members.kill(source);
    const [other, third] = names.filter((name) => name !== source) as [string, string];
    await members.kill(other);
    members.start(other);
    await says(third, `waiting for ${source}, which has the newest data of etcd`);

    members.start(source);
    await says(source, "member is up");
    await members.kill(source);
    members.start(source);
    await put(third, "served");
    // This member was down when the others chose. Only a cluster with a leader can tell it that it may join.
    await put(other, "served there, too");
    await members.kill(source);
    await put(other, "served without the source");
    const client = new EtcdClient({ address: members.planOf(third).address });
    const { kvs } = await client.range({ key: Buffer.from("key "), rangeEnd: Buffer.from("key~") });
    client.close();
    expect(kvs).toHaveLength(KEYS);
    members.start(source);
    await put(source, "served again");
    await members.leader();

    await members.kill(other);
    const { dataDir } = members.planOf(other);
    for (const part of ["member.json", "member/raft"])
      await rm(join(dataDir, "quorate", part), { recursive: true });
    members.start(other);
    expect(await members.ended(other)).toBe(DATA_DIRECTORY);
    expect(await readdir(join(dataDir, "quorate", "member", "state"))).toContain("CURRENT");
    await rename(join(dataDir, "quorate"), join(dataDir, "lost"));
    members.start(other);
    expect(await members.ended(other)).toBe(DATA_DIRECTORY);
    expect(members.logOf(other)).toContain("this member has taken part");
  }, 240_000);
});

whereEtcdIsInstalled("a member whose etcd has another value than the others", () => {
  it("is the only one that gets a snapshot", async () => {
    await using members = await MemberCluster.plan({ members: 3 });
    await using etcd = new EtcdMembers(members);
    const [key, value] = [Buffer.from("key"), Buffer.from("the right value")];
    const ask = <T>(name: string, call: (client: EtcdClient) => Promise<T>): Promise<T> =>
      eventually(`${name} to serve`, { withinMs: WITHIN_MS }, async () => {
        const client = new EtcdClient({ address: members.planOf(name).address });
        return call(client).finally(() => client.close());
      });
    for (const name of members.initialMembers) etcd.start(name);
    await ask("m3", (client) => client.put({ key, value }, 2000));
    await etcd.end("m3", "SIGTERM");
    // The source must read further back in its log than it does for itself.
    for (let at = 0; at < 12; at += 1)
      await ask("m1", (client) => client.put({ key: Buffer.from("later"), value: Buffer.alloc(1e6) }, 5000));
    await ask("m1", (client) => client.call(etcdMethods.hashKv, {})); // etcd commits to its database for this
    const prepared = await Promise.all(
      ["m1", "m2"].map((name) => members.takeover(name, "prepare", "--rate=0").ended),
    );
    expect(prepared.map(({ exitCode }) => exitCode)).toEqual([0, 0]);
    for (const name of ["m1", "m2"]) await etcd.end(name, "SIGKILL");
    const path = join(members.planOf("m3").dataDir, "member", "snap", "db");
    const corrupt = (await readFile(path, "latin1")).replaceAll("the right value", "the wrong value");
    await writeFile(path, corrupt, "latin1");

    members.startInitialMembers();
    for (const name of members.initialMembers) {
      const { kvs } = await ask(name, (client) => client.range({ key }, 2000));
      expect(Buffer.from(kvs[0]!.value!)).toEqual(value);
    }
    const fetching = members.initialMembers.filter((name) => members.logOf(name).includes("gets a snapshot"));
    expect(fetching).toEqual(["m3"]);
    expect(members.logOf("m3")).toContain("their hash differs");
  }, 120_000);
});

whereEtcdIsInstalled("members whose member/ is replaced by a restore of etcd", () => {
  it("serve it, and the last of them starts although the majority needs its vote", async () => {
    await using members = await MemberCluster.plan({ members: 3 });
    const { initialMembers } = members;
    const key = Buffer.from("key");
    const ask = <T>(name: string, call: (client: EtcdClient) => Promise<T>): Promise<T> =>
      eventually(`${name} to serve`, { withinMs: WITHIN_MS }, async () => {
        const client = new EtcdClient({ address: members.planOf(name).address });
        return call(client).finally(() => client.close());
      });
    const put = (name: string, value: string): Promise<unknown> =>
      ask(name, (client) => client.put({ key, value: Buffer.from(value) }, 2000));
    const get = async (name: string): Promise<string> =>
      Buffer.from((await ask(name, (client) => client.range({ key }, 2000))).kvs[0]!.value!).toString();
    const etcdctl = async (...args: readonly string[]): Promise<void> => {
      const environment = { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: members.planOf("m1").address };
      const { exitCode, stderr } = await run("etcdctl", args, { timeoutMs: WITHIN_MS, environment });
      expect(`${exitCode} ${stderr}`).toMatch(/^0 /);
    };
    const saved = `${members.planOf("m1").dataDir}.db`;
    const all = initialMembers.map((name) => `${name}=${members.planOf(name).peerUrl}`).join();
    const restore = async (name: string): Promise<void> => {
      await members.kill(name);
      const { dataDir, peerUrl } = members.planOf(name);
      const cluster = ["--name", name, "--initial-cluster", all, "--initial-advertise-peer-urls", peerUrl];
      await etcdctl("snapshot", "restore", saved, "--data-dir", `${dataDir}.new`, ...cluster);
      await rm(join(dataDir, "member"), { recursive: true });
      await rename(join(`${dataDir}.new`, "member"), join(dataDir, "member"));
      await rm(`${dataDir}.new`, { recursive: true });
    };

    members.startInitialMembers();
    await put("m1", "good");
    await etcdctl("snapshot", "save", saved);
    // The first round finds directories that Quorate began, and the second finds directories that it took
    // over.
    for (const _round of [1, 2]) {
      await put("m1", "spoiled");
      await Promise.all(initialMembers.map(restore));
      for (const name of ["m1", "m2"]) members.start(name);
      expect([await get("m1"), await get("m2")]).toEqual(["good", "good"]);
    }

    await members.kill("m2");
    members.start("m3");
    expect(await get("m3")).toBe("good");
  }, 240_000);
});
