import { execFileSync } from "node:child_process";
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";

import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { run } from "../../harness/child-process";
import { EtcdMembers } from "../../harness/etcd-members";
import { etcdProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { fillUp, onLinuxAsRoot, smallFileSystem } from "../../harness/small-file-system";

const withinMs = 60_000;
const FAST = ["--heartbeat-interval", "20", "--election-timeout", "200"];

async function etcdctl(members: MemberCluster, ...args: string[]): Promise<string> {
  return eventually(`etcdctl ${args.join(" ")}`, { withinMs, everyMs: 100 }, async () => {
    const endpoint = ["--endpoints", members.planOf("m1").address, "--command-timeout", "1s"];
    const { exitCode, stdout } = await run("etcdctl", [...endpoint, ...args], { timeoutMs: withinMs });
    return exitCode === 0 ? stdout : undefined;
  });
}

whereEtcdIsInstalled("a lone member", () => {
  it("starts with peer port 0, as Kubernetes' test tools start etcd, and again with its data", async () => {
    await using members = await MemberCluster.plan({ members: 1, flags: FAST });
    const { dataDir, address } = members.planOf("m1");
    const urls = ["--listen-client-urls", "--advertise-client-urls"].map(
      (flag) => `${flag}=http://${address}`,
    );
    const flags = [...FAST, ...urls, `--data-dir=${dataDir}`, "--listen-peer-urls=http://127.0.0.1:0"];
    members.replan("m1", { flags: [...flags, "--listen-nats-url=off"], environment: undefined });
    members.start("m1");
    await etcdctl(members, "put", "a", "kept");
    await members.stop("m1");
    members.start("m1");
    expect(await etcdctl(members, "get", "a")).toContain("kept");
  }, 90_000);
});

whereEtcdIsInstalled("a takeover", () => {
  it("does not wait for a learner that got a member update", async () => {
    await using members = await MemberCluster.plan(
      { members: 1, flags: [...FAST, "--snapshot-count", "2"] },
      2,
    );
    await using etcd = new EtcdMembers(members);
    etcd.start("m1");
    const added = await etcdctl(
      members,
      "member",
      "add",
      "m2",
      "--learner",
      "--peer-urls",
      members.planOf("m2").peerUrl,
    );
    const id = /Member +(\w+) added/.exec(added)![1]!;
    await etcdctl(members, "member", "update", id, "--peer-urls", members.planOf("m3").peerUrl);
    for (const key of "abcdef") await etcdctl(members, "put", key, "1");
    await etcd.end("m1", "SIGTERM");
    members.start("m1");
    await eventually("m1 to start", { withinMs: 20_000 }, () => members.logOf("m1").includes("member is up"));
    expect(await etcdctl(members, "member", "list")).toMatch(new RegExp(`${id}, unstarted, .*, true`));
  }, 90_000);

  it("keeps etcd out of a directory that Quorate has founded, and says so if etcd has run there", async () => {
    await using members = await MemberCluster.plan({ members: 1, flags: FAST });
    await using etcd = new EtcdMembers(members);
    members.start("m1");
    await etcdctl(members, "put", "a", "of Quorate");
    await members.stop("m1");
    expect(await etcd.runToEnd("m1")).toMatch(/^1 .*both member and proxy/is);

    // The first takeovers made no such file.
    await rm(join(members.planOf("m1").dataDir, "proxy"));
    etcd.start("m1");
    await etcdctl(members, "put", "a", "of etcd");
    await etcd.end("m1", "SIGTERM");
    expect(members.logOf("m1")).not.toContain("etcd has run");
    members.start("m1");
    expect(await etcdctl(members, "get", "a")).toContain("of Quorate");
    expect(members.logOf("m1")).toContain("etcd has run in this directory");
    await members.stop("m1");
    expect(await etcd.runToEnd("m1")).toMatch(/^1 .*both member and proxy/is);
  }, 90_000);

  it("says calmly for whom it waits while the others are etcds", async () => {
    await using members = await MemberCluster.plan({ members: 3, flags: FAST });
    await using etcd = new EtcdMembers(members);
    for (const name of members.initialMembers) etcd.start(name);
    await etcdctl(members, "put", "a", "1");
    await etcd.end("m1", "SIGTERM");
    members.start("m1");
    await eventually("m1 to wait", { withinMs }, () => members.logOf("m1").includes("waiting for m2, m3"));
    const alarming = members.logOf("m1").match(/"level":"(?:warn|error)".*/g);
    expect(alarming).toEqual([expect.stringContaining("waiting for m2, m3")]);
    expect(members.logOf("m1").match(/a peer speaks HTTP/g)).toHaveLength(1);
  }, 90_000);

  // etcd 3.6 has no API of etcd 2.
  const hasV2 = /Version: 3\.[45]\./.test(execFileSync(etcdProgram() ?? "echo", ["--version"]).toString());
  (hasV2 ? it : it.skip).each(["100000", "7"])(
    "names exactly the keys that etcd 2 still has (--snapshot-count %s)",
    async (count) => {
      await using members = await MemberCluster.plan({
        members: 1,
        flags: [...FAST, "--snapshot-count", count],
      });
      await using etcd = new EtcdMembers(members, ["--enable-v2"]);
      etcd.start("m1");
      await etcdctl(members, "put", "a", "1");
      const v2 = async (method: string, path: string) => {
        const response = await fetch(`http://${members.planOf("m1").address}/v2/keys${path}`, { method });
        return ((await response.json()) as { node?: { key: string; modifiedIndex: number } }).node;
      };
      for (const path of [
        "/expired?value=1&ttl=1",
        "/expired-directory?dir=true&ttl=1",
        "/expired-directory/key?value=1",
        "/never-written?value=1&prevExist=true",
        "/never-swapped?value=1&prevValue=0",
        "/empty?dir=true",
        "/kept?value=1",
        "/kept/below-a-key?value=1",
        "/directory/kept?value=1&ttl=3600",
      ])
        await v2("PUT", path);
      await v2("DELETE", "/kept?prevValue=2");
      await v2("DELETE", "/directory?dir=true");
      await eventually("keys to expire", { withinMs }, async () => !(await v2("GET", "/expired-directory")));
      const [taken, left] = [await v2("POST", "/queue?value=1"), await v2("POST", "/queue?value=2")];
      await v2("DELETE", `${taken!.key}?prevIndex=${taken!.modifiedIndex}`);
      await etcd.end("m1", "SIGTERM");
      const { stdout } = await members.runToEnd(members.planOf("m1").flags);
      expect(stdout).toContain(`does not serve: /directory/kept, /kept, ${left!.key}. `);
    },
    90_000,
  );

  onLinuxAsRoot("on a disk that takes no writes", () => {
    it("says why, as does a new member", async () => {
      await using members = await MemberCluster.plan({ members: 1, flags: FAST });
      await using etcd = new EtcdMembers(members);
      await using disk = await smallFileSystem("160m");
      const { flags, dataDir } = members.planOf("m1");
      const directory = join(disk.path, "etcd");
      etcd.start("m1");
      await etcdctl(members, "put", "a", "1");
      await etcd.end("m1", "SIGTERM");
      await cp(join(dataDir, "member"), join(directory, "member"), { recursive: true });
      const reasons = async (): Promise<string[]> => {
        const ended = [
          await members.runToEnd([...flags, "--data-dir", directory]),
          await members.runToEnd([...flags, "--data-dir", join(disk.path, "new", "m1")]),
        ];
        return ended.map(({ stdout, stderr }) => `${stdout}${stderr}`.trim().split("\n").at(-1)!);
      };
      // The room is enough for small files, and not for a database.
      const spare = join(disk.path, "spare");
      execFileSync("fallocate", ["-l", "64K", spare]);
      fillUp(join(disk.path, "others"));
      await rm(spare);
      expect(await reasons()).toEqual(Array(2).fill(expect.stringContaining("the disk is full")));
      execFileSync("mount", ["-o", "remount,ro", disk.path]);
      expect(await reasons()).toEqual(Array(2).fill(expect.stringContaining("the file system is read-only")));
    }, 120_000);
  });
});
