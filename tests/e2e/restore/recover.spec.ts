import { once } from "node:events";
import { cpSync, existsSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";

import { readSources } from "@quorate/raft-node";
import { testCertificate, testKey } from "@quorate/testing";

import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { inTerminal } from "../../harness/running-command";

const BUMP = 1_000_000_000;
const WITHIN = { withinMs: 60_000 };

function quorate(...words: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 60_000 });
}

interface JsonResponse {
  readonly header?: { readonly revision: string; readonly cluster_id: string };
  readonly kvs?: readonly unknown[];
  readonly members?: readonly {
    readonly name?: string;
    readonly isLearner?: boolean;
    readonly peerURLs?: readonly string[];
  }[];
  readonly token?: string;
  readonly message?: string;
}

async function ask(
  cluster: MemberCluster,
  name: string,
  path: string,
  body: object,
  token = "",
): Promise<JsonResponse> {
  const response = await fetch(`http://${cluster.planOf(name).address}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(body),
    headers: { Authorization: token },
    signal: AbortSignal.timeout(15_000),
  });
  return (await response.json()) as JsonResponse;
}

const KEY = { key: btoa("kept") };

describe("quorate recover", () => {
  it.concurrent(
    "makes a running survivor the cluster, with users and TLS, and the former members join it",
    async () => {
      const tls = [
        ...["--peer-cert-file", testCertificate("server"), "--peer-key-file", testKey("server")],
        ...["--peer-trusted-ca-file", testCertificate("authority"), "--peer-client-cert-auth=true"],
      ];
      await using cluster = await MemberCluster.plan({ members: 3, isEncrypted: "peers", flags: tls });
      const plan = cluster.planOf("m1");
      const probes = `--listen-metrics-urls=http://127.0.0.1:${(await freePorts(1))[0]}`;
      cluster.replan("m1", { ...plan, flags: [...plan.flags, probes] });
      const directory = (name: string): string => cluster.planOf(name).dataDir;
      const recover = (...flags: readonly string[]): Promise<ProcessResult> =>
        quorate("recover", "--data-dir", directory("m1"), ...flags);
      cluster.startInitialMembers();
      await cluster.leader();
      await ask(cluster, "m1", "kv/put", KEY);
      await ask(cluster, "m1", "auth/user/add", { name: "root", password: "secret" });
      await ask(cluster, "m1", "auth/user/grant", { user: "root", role: "root" });
      await ask(cluster, "m1", "auth/enable", {});
      const logIn = async (): Promise<string | undefined> =>
        (await ask(cluster, "m1", "auth/authenticate", { name: "root", password: "secret" })).token;
      const formerToken = await logIn();
      expect(await recover("--yes")).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("The cluster lives"),
      });

      await Promise.all([cluster.kill("m2"), cluster.kill("m3")]);
      const unasked = await recover();
      expect(unasked.stdout).toMatch(/m1 +revision 2, .*Could not be asked:.*May be lost: .* only m\d, m\d/s);
      expect(unasked).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("no terminal") });
      expect(readdirSync(directory("m1")).filter((name) => /^(?:recover|former)/.test(name))).toEqual([]);

      expect(await recover("--yes", `--bump-revision=${BUMP}`)).toMatchObject({ exitCode: 0, stderr: "" });
      const token = await eventually("a login", WITHIN, logIn);
      expect(await ask(cluster, "m1", "kv/range", KEY, token)).toMatchObject({
        header: { revision: `${BUMP + 2}` },
        kvs: [KEY],
      });
      expect((await ask(cluster, "m1", "kv/range", { ...KEY, revision: 2 }, token)).message).toContain(
        "compacted",
      );
      expect((await ask(cluster, "m1", "kv/range", KEY, formerToken)).message).toContain(
        "invalid auth token",
      );

      // With their data, the two would be a majority of the former cluster.
      cluster.start("m2");
      cluster.start("m3");
      await eventually("three voters", WITHIN, async () => {
        const { members = [] } = await ask(cluster, "m1", "cluster/member/list", {}, token);
        return members.filter(({ isLearner }) => isLearner !== true).length === 3;
      });
      for (const name of cluster.initialMembers)
        expect(existsSync(join(directory(name), "former-1"))).toBe(false);
    },
    240_000,
  );

  it.concurrent(
    "finds the encrypted backups that a stopped member remembers, and misses the voters afterwards",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 3 });
      const directory = (name: string): string => cluster.planOf(name).dataDir;
      const [backups, key] = ["backups", "key"].map((name) => join(directory("m1"), "..", name)) as [
        string,
        string,
      ];
      const recover = (...flags: readonly string[]) =>
        quorate("recover", "--data-dir", directory("m1"), ...flags);
      const doctor = () => quorate("doctor", "--data-dir", directory("m1"), "-w", "json");
      writeFileSync(key, "ab".repeat(32), { mode: 0o600 });
      cluster.startInitialMembers();
      await cluster.leader();
      const words = [
        "backup",
        "agent",
        "--data-dir",
        directory("m2"),
        "--target",
        backups,
        "--encryption-key-file",
        key,
      ];
      const agent = new ManagedProcess({
        command: [nodeExecutable, serviceMain("quorate"), ...words],
        logPath: `${backups}.log`,
      });
      await using _agent = { [Symbol.asyncDispose]: () => agent.kill() };
      agent.start();
      const backUp = () =>
        eventually(
          "a backup",
          WITHIN,
          async () => (await quorate("backup", "now", "--data-dir", directory("m2"))).exitCode === 0,
        );
      await backUp();
      const stale = `${backups}.stale`;
      cpSync(backups, stale, { recursive: true });
      await ask(cluster, "m2", "kv/put", { key: btoa("early") });
      await backUp();
      await eventually(
        "m1 to know of it",
        WITHIN,
        () => readSources(directory("m1")).backups[0]?.revision === 2,
      );
      await cluster.kill("m1");
      await eventually("a write", WITHIN, async () => (await ask(cluster, "m2", "kv/put", KEY)).header);
      await backUp();
      await Promise.all([agent.kill(), cluster.kill("m2"), cluster.kill("m3")]);

      for (const path of [key, backups]) {
        renameSync(path, `${path}.away`);
        expect(await recover("--yes")).toMatchObject({
          exitCode: 1,
          stderr: expect.stringMatching(/Nothing was changed\. The backups in .* can't be read.* --use m1/),
        });
        expect(await recover("--dry-run", "--use", "m1")).toMatchObject({ exitCode: 0 });
        renameSync(`${path}.away`, path);
      }
      expect((await recover("--yes", "--from", stale)).stderr).toContain("this target lacks that backup");
      expect(await recover("--yes")).toMatchObject({ exitCode: 0 });
      cluster.start("m1");
      const { header } = await eventually("the backed-up key", WITHIN, async () => {
        const response = await ask(cluster, "m1", "kv/range", KEY);
        return response.kvs !== undefined && response;
      });
      expect(Number(header!.revision)).toBeGreaterThan(1000 * BUMP);

      const metrics = async () => (await fetch(`http://${cluster.planOf("m1").address}/metrics`)).text();
      expect(await doctor()).toMatchObject({
        exitCode: 1,
        stdout: expect.stringMatching(/had 3 voters before its recovery, and has 1.* --voters 1/s),
      });
      expect(await metrics()).toContain("quorate_voters_missing 2");
      expect(await recover("--voters", "1")).toMatchObject({ exitCode: 0 });
      await eventually("the alert to end", WITHIN, async () =>
        (await metrics()).includes("quorate_voters_missing 0"),
      );
      expect((await doctor()).stdout).not.toContain("before its recovery");
    },
    240_000,
  );

  it.concurrent(
    "takes a backup that is fuller than a stopped directory, and a member that waits without data joins it",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 3 });
      const directory = (name: string): string => cluster.planOf(name).dataDir;
      const backups = join(directory("m1"), "../backups");
      cluster.startInitialMembers();
      await cluster.leader();
      await cluster.stop("m1");
      await eventually("a write", WITHIN, async () => (await ask(cluster, "m2", "kv/put", KEY)).header);
      await ask(cluster, "m3", "kv/range", KEY);
      expect(
        await quorate("backup", "now", "--data-dir", directory("m2"), "--target", backups),
      ).toMatchObject({
        exitCode: 0,
      });
      const words = ["recover", "--data-dir", directory("m1"), "--from", backups];
      expect((await quorate(...words, "--yes")).stderr).toContain("The cluster lives");

      await Promise.all([cluster.kill("m2"), cluster.kill("m3")]);
      await cluster.wipe("m2");
      cluster.start("m2");
      const both = await quorate(...words, "--data-dir", directory("m3"), "--dry-run");
      expect(both.stdout).toMatch(/The copy of m3 becomes the cluster.*dry run/s);
      expect(await quorate(...words, "--yes")).toMatchObject({
        exitCode: 0,
        stdout: expect.stringContaining("The backup becomes the cluster"),
      });

      cluster.start("m1");
      const { header } = await eventually("m2 to have the key", WITHIN, async () => {
        const response = await ask(cluster, "m2", "kv/range", KEY);
        return response.kvs && response;
      });
      expect(Number(header?.revision)).toBeGreaterThan(BUMP);
    },
    240_000,
  );

  it.concurrent(
    "names the revisions of each side if two copies of one member have both gone on",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 1 });
      const { dataDir } = cluster.planOf("m1");
      const [image, aside] = [`${dataDir}.image`, `${dataDir}.aside`];
      const write = async (...keys: readonly string[]): Promise<void> => {
        cluster.start("m1");
        await cluster.leader();
        for (const key of keys) await ask(cluster, "m1", "kv/put", { key: btoa(key) });
        await cluster.stop("m1");
      };
      await write("shared");
      cpSync(dataDir, image, { recursive: true });
      await write("same", "a", "b");
      renameSync(dataDir, aside);
      renameSync(image, dataDir);
      await write("same", "x", "y", "z");
      const directories = [aside, dataDir, `${dataDir}.typo`].flatMap((one) => ["--data-dir", one]);
      const both = await quorate("recover", ...directories, "--dry-run");
      expect(both.stdout).toContain("LOST: what m1:2 has beyond this copy: revisions 4 to 5.");
      expect(both.stdout).toMatch(/\.typo +it doesn't exist/);
      renameSync(aside, join(dataDir, "former-1"));

      const { stdout } = await quorate("recover", "--data-dir", dataDir, "--dry-run");
      expect(stdout).toContain("LOST: what m1/former-1 has beyond this copy: revisions 4 to 5.");
      expect(stdout).toContain("LOST: what m1 has beyond this copy: revisions 4 to 6.");
      expect(stdout).not.toContain("loses nothing");

      renameSync(join(dataDir, "former-1", "member"), join(dataDir, "member.old-1"));
      const underKubeadm = await quorate("recover", "--data-dir", dataDir, "--dry-run");
      expect(underKubeadm.stdout).toContain("LOST: what m1/member.old-1 has beyond this copy");
    },
    240_000,
  );

  it.concurrent(
    "finds the cluster's backup behind a later one of its copy, which a new token gives its own address",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 1 }, 1);
      const [original, copy] = [cluster.planOf("m1"), cluster.planOf("m2")];
      const [image, backups] = [`${original.dataDir}.image`, `${original.dataDir}.backups`];
      const write = async (name: string, ...flags: readonly string[]): Promise<void> => {
        cluster.start(name, ...flags);
        await eventually("a write", WITHIN, async () => (await ask(cluster, name, "kv/put", KEY)).header);
      };
      await write("m1");
      await cluster.stop("m1");
      for (const to of [image, copy.dataDir]) cpSync(original.dataDir, to, { recursive: true });
      for (const [name, ...flags] of [["m1"], ["m2", "--force-new-cluster"]] as const) {
        await write(name, ...flags);
        const words = ["--data-dir", cluster.planOf(name).dataDir, "--target", backups];
        expect(await quorate("backup", "now", ...words)).toMatchObject({ exitCode: 0 });
        await cluster.stop(name);
      }
      expect((await quorate("recover", "--data-dir", image, "--from", backups, "--yes")).stdout).toMatch(
        /The older-backup becomes the cluster.*Recovered/s,
      );

      await write("m2", "--force-new-cluster", "--initial-cluster-token", "staging");
      expect((await ask(cluster, "m2", "cluster/member/list", {})).members).toMatchObject([
        { peerURLs: [copy.peerUrl] },
      ]);
    },
    240_000,
  );

  it.concurrent(
    "doesn't take a member for empty because the stopped directory has not seen it start",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 1 }, 1);
      const { peerUrl } = cluster.planOf("m2");
      cluster.startInitialMembers();
      await cluster.leader();
      await eventually(
        "a second member",
        WITHIN,
        async () =>
          (await ask(cluster, "m1", "cluster/member/add", { peerURLs: [peerUrl], isLearner: true })).members,
      );
      await cluster.stop("m1");
      await using peer = createServer((socket) => socket.destroy());
      await once(peer.listen(Number(new URL(peerUrl).port), "127.0.0.1"), "listening");
      const { stderr } = await quorate("recover", "--data-dir", cluster.planOf("m1").dataDir, "--yes");
      expect(stderr).toContain("runs, and may have a fuller copy");
    },
    240_000,
  );

  it.concurrent(
    "asks in a terminal, and looks again after the response",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 3 });
      const words = [
        nodeExecutable,
        serviceMain("quorate"),
        "recover",
        "--data-dir",
        cluster.planOf("m1").dataDir,
      ];
      const respond = async (text: string, meanwhile?: () => Promise<unknown>) => {
        await using terminal = inTerminal(words);
        await terminal.untilPrinted("Recover the cluster? Type yes: ");
        await meanwhile?.();
        terminal.child.stdin!.write(`${text}\n`);
        return { exitCode: await terminal.end(), last: terminal.output.stdout.split("Type yes: ")[1] };
      };
      const clusterId = () =>
        eventually(
          "a read",
          WITHIN,
          async () => (await ask(cluster, "m1", "kv/range", KEY)).header?.cluster_id,
        );
      cluster.startInitialMembers();
      await cluster.leader();
      const formerId = await clusterId();
      await Promise.all([cluster.kill("m2"), cluster.kill("m3")]);

      expect(await respond("no")).toEqual({
        exitCode: 1,
        last: expect.stringContaining("Nothing was changed."),
      });
      const late = await respond("yes", () => (cluster.start("m2"), clusterId()));
      expect(late).toEqual({ exitCode: 1, last: expect.stringContaining("The cluster lives") });
      expect(await clusterId()).toBe(formerId);

      await cluster.kill("m2");
      expect(await respond("yes")).toEqual({ exitCode: 0, last: expect.stringContaining("Recovered: m1") });
      expect(await clusterId()).not.toBe(formerId);
    },
    240_000,
  );
});
