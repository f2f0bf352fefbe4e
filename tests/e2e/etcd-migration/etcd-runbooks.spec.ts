import { join } from "node:path";

import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { run } from "../../harness/child-process";
import { EtcdMembers } from "../../harness/etcd-members";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { writeCertificates } from "../../harness/kubeadm-members";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const withinMs = 40_000;
const FAST = ["--heartbeat-interval", "30", "--election-timeout", "300"];
const FORCE = "--force-new-cluster";

function etcdctl(members: MemberCluster, name: string, ...args: string[]): Promise<string> {
  const failures: string[] = [];
  return eventually(`etcdctl ${args.join(" ")} at ${name}`, { withinMs, everyMs: 100 }, async () => {
    const endpoint = ["--endpoints", members.planOf(name).address, "--dial-timeout", "1s"];
    const { exitCode, stdout, stderr } = await run("etcdctl", [...endpoint, ...args], {
      timeoutMs: withinMs,
    });
    if (exitCode === 0) return stdout;
    failures.push(stderr);
    throw new Error(`first: ${failures[0]}last: ${stderr}`);
  });
}

/**
 * Tells the listed members by their peer URLs, because a new member may serve before it has published its
 * name.
 */
async function namesAt(members: MemberCluster, name: string): Promise<string[]> {
  const rows = (await etcdctl(members, name, "member", "list")).trim().split("\n");
  return rows
    .map(
      (row) => members.initialMembers.find((one) => row.includes(`${members.planOf(one).peerUrl},`)) ?? row,
    )
    .sort();
}

function says(members: MemberCluster, name: string, text: string): Promise<unknown> {
  return eventually(`${name} to say "${text}"`, { withinMs }, () => members.logOf(name).includes(text));
}

/** Adds a member at m1, and starts it with the printed variables in place of all flags about the cluster. */
async function add(members: MemberCluster, name: string, ...more: string[]): Promise<void> {
  const { peerUrl, flags } = members.planOf(name);
  // A call that waits for the start of m1 may take effect just as it times out. A lone member then has no
  // majority for a second call.
  await etcdctl(members, "m1", "get", "any");
  const printed = await etcdctl(members, "m1", "member", "add", name, "--peer-urls", peerUrl);
  const variables = [...printed.matchAll(/^(ETCD_\w+)="(.*)"$/gm)].map(
    ([, key, value]) => [key!, value!] as const,
  );
  const own = flags.filter(
    (flag, at) => ![flag, flags[at - 1]].some((word) => /^--(?:initial-|name)/.test(word ?? "")),
  );
  members.replan(name, { flags: [...own, ...more], environment: Object.fromEntries(variables) });
  members.start(name);
}

// Goal: the steps in etcd's manual work as they are written. Method: real etcdctl, and real etcd for the
// directories.
whereEtcdIsInstalled("etcd's runbooks", () => {
  it("recover from a lost majority with the same token, and add members without one", async () => {
    await using members = await MemberCluster.plan({ members: 3, flags: FAST });
    members.startInitialMembers();
    await etcdctl(members, "m1", "put", "before", "1");
    await Promise.all(members.initialMembers.map((name) => members.kill(name)));

    // The former members come back, and even have a majority.
    members.start("m1", FORCE);
    for (const name of ["m2", "m3"]) members.start(name);
    await etcdctl(members, "m2", "put", "former", "1");
    await etcdctl(members, "m1", "put", "after", "1");
    await says(members, "m1", "a peer is kept out");
    expect(await namesAt(members, "m1")).toEqual(["m1"]);
    expect(await etcdctl(members, "m1", "endpoint", "status")).not.toContain("unsafe");

    await Promise.all([members.kill("m2"), members.kill("m3")]);
    await members.wipe("m2");
    await add(members, "m2", FORCE);
    await etcdctl(members, "m2", "put", "joined", "1");

    // The flag is still there, on both.
    await Promise.all([members.kill("m1"), members.kill("m2")]);
    members.start("m1", FORCE);
    members.start("m2");
    const keys = await etcdctl(members, "m2", "get", "", "--prefix", "--keys-only");
    expect(keys.match(/\w+/g)).toEqual(["after", "before", "joined"]);
    expect([await namesAt(members, "m1"), await namesAt(members, "m2")]).toEqual(Array(2).fill(["m1", "m2"]));

    // After a start without it, the flag works again.
    await Promise.all([members.kill("m1"), members.kill("m2")]);
    members.start("m1");
    await says(members, "m1", "serving client requests");
    await members.kill("m1");
    members.start("m1", FORCE);
    await etcdctl(members, "m1", "put", "again", "1");
    expect(await namesAt(members, "m1")).toEqual(["m1"]);
  }, 180_000);

  it("add a member with peer certificates, and tell nothing to one with another CA", async () => {
    await using own = await temporaryDirectory("certificates");
    await using other = await temporaryDirectory("certificates");
    const [tls, foreignTls] = [own, other].map(({ path }) => {
      writeCertificates(path);
      const files = { "cert-file": "peer.crt", "key-file": "peer.key", "trusted-ca-file": "ca.crt" };
      return Object.entries(files).map(([flag, file]) => `--peer-${flag}=${join(path, file)}`);
    });
    await using members = await MemberCluster.plan(
      { members: 1, isEncrypted: "peers", flags: [...FAST, ...tls!] },
      1,
    );
    members.start("m1");
    await add(members, "m2", ...foreignTls!);
    await says(members, "m2", "no member of --initial-cluster answers");
    expect(members.logOf("m2")).toMatch(/certificate/i);
    await members.kill("m2");
    members.start("m2", ...tls!);
    await etcdctl(members, "m2", "put", "joined", "1");
  }, 120_000);

  it("take over with unequal tokens, and force a new cluster of a directory of etcd", async () => {
    await using members = await MemberCluster.plan({ members: 3, flags: FAST });
    await using etcd = new EtcdMembers(members);
    for (const name of members.initialMembers) etcd.start(name);
    for (const name of members.initialMembers) await etcdctl(members, name, "put", "before", "1");
    await Promise.all(members.initialMembers.map((name) => etcd.end(name, "SIGKILL")));

    const start = (name: string): void => members.start(name, "--initial-cluster-token", `of-${name}`);
    start("m1");
    start("m2");
    members.start("m3", FORCE);
    await etcdctl(members, "m2", "put", "after", "1");
    await members.kill("m2");
    start("m2");
    expect(await etcdctl(members, "m2", "get", "after")).toBe("after\n1\n");
    expect(await etcdctl(members, "m3", "get", "", "--prefix")).toBe("before\n1\n");
    expect(await namesAt(members, "m3")).toEqual(["m3"]);
  }, 120_000);

  (findProgram("script") === undefined ? it.skip : it).each([
    ["--logger=zap", /^\{"level"/],
    ["--log-format=json", /^\{"level"/],
    ["--log-level=info", /^[^{]/],
  ])(
    "get the format of logs on a terminal with %s",
    async (flag, format) => {
      await using directory = await temporaryDirectory("logs");
      // The member ends at once, because it has no data to force.
      const command = [
        nodeExecutable,
        serviceMain("quorate"),
        "member",
        flag,
        FORCE,
        `--data-dir=${directory.path}`,
      ];
      const { stdout } = await run("script", ["-qc", command.join(" "), "/dev/null"], {
        timeoutMs: withinMs,
      });
      expect(stdout).toContain("needs a member that has run before");
      expect(stdout).toMatch(format);
    },
    60_000,
  );
});
