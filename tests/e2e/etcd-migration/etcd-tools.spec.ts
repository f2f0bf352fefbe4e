import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { writeCertificates } from "../../harness/kubeadm-members";
import { MemberCluster, SMALL_BALLAST } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

// Goal: the runbook of Kubernetes works in the image. Method: links to the program, as the image has them,
// and a member with TLS.

const WITHIN_MS = 60_000;

let directory: TemporaryDirectory;
let member: ManagedProcess | undefined;
let clientUrl: string;
let peerUrl: string;

const path = (name: string): string => join(directory.path, name);
const tool = (
  name: string,
  words: readonly string[],
  environment: Record<string, string> = {},
): Promise<ProcessResult> =>
  run(nodeExecutable, [path(name), ...words], { timeoutMs: WITHIN_MS, environment });
const etcdutl = (...words: readonly string[]): Promise<ProcessResult> => tool("etcdutl", words);
const etcdctl = (...words: readonly string[]): Promise<ProcessResult> =>
  tool("etcdctl", ["--cacert", path("ca.crt"), `--cert=${path("client.crt")}`, ...words], {
    ETCDCTL_API: "3",
    ETCDCTL_ENDPOINTS: clientUrl,
    ETCDCTL_KEY: path("client.key"),
  });

async function outputOf(running: Promise<ProcessResult>): Promise<string> {
  const { exitCode, stdout, stderr } = await running;
  expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: "" });
  return stdout;
}

async function startMember(dataDir: string): Promise<void> {
  await member?.kill();
  const flags = [
    ...["--name=cp1", `--data-dir=${dataDir}`, `--initial-cluster=cp1=${peerUrl}`, ...SMALL_BALLAST],
    ...[`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`],
    ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
    ...Object.entries({ "--": "server", "--peer-": "peer" }).flatMap(([start, name]) => [
      ...[`${start}cert-file=${path(`${name}.crt`)}`, `${start}key-file=${path(`${name}.key`)}`],
      ...[`${start}trusted-ca-file=${path("ca.crt")}`, `${start}client-cert-auth=true`],
    ]),
  ];
  member = new ManagedProcess({ command: [path("etcd"), ...flags], logPath: path("log") });
  member.start();
  await eventually("the member to be listed by its name", { withinMs: WITHIN_MS, everyMs: 200 }, async () =>
    (await etcdctl("member", "list")).stdout.includes(", started, cp1, "),
  );
}

beforeAll(async () => {
  directory = await temporaryDirectory("etcd-tools");
  for (const name of ["etcdctl", "etcdutl"]) symlinkSync(serviceMain("quorate"), path(name));
  symlinkSync(join(repositoryRoot, "services/quorate/bin/quorate"), path("etcd"));
  writeCertificates(directory.path);
  [clientUrl, peerUrl] = (await freePorts(2)).map((port) => `https://127.0.0.1:${port}`) as [string, string];
  await startMember(path("first"));
  await outputOf(etcdctl("put", "a", "saved"));
  await outputOf(etcdctl("snapshot", "save", path("snap.db")));
  await outputOf(etcdctl("put", "a", "later"));
}, WITHIN_MS);
afterAll(async () => {
  await member?.kill();
  await directory[Symbol.asyncDispose]();
});

describe("the program under the names of etcd's tools", () => {
  it.each([
    ["version", /^etcdctl version: 3\.\d+\.\d+\nAPI version: 3\.\d+\n$/],
    [
      "endpoint --cluster health",
      /^https:\S+ is healthy: successfully committed proposal: took = [\d.]+m?s\n$/,
    ],
    [
      "-w=table endpoint status",
      /^\| https:\S+ \| +\w+ \| +3\.\d+\.\d+ \| +[\d.]+ k?B \| +true \| +false \|/m,
    ],
    [
      "endpoint hashkv -w json",
      /^\[\{"Endpoint":"https:\S+","HashKV":\{"header":\{.*"revision":3,.*"hash":\d+/,
    ],
    ["defrag --cluster=true", /^Finished defragmenting etcd member\[https:\S+\]\n$/],
    ["alarm list -w json", /^\{"header":\{[^}]+\}\}\n$/],
    ["compaction 2", /^compacted revision 2\n$/],
  ])("prints what etcdctl prints for `%s`", async (line, output) => {
    expect(await outputOf(etcdctl(...line.split(" ")))).toMatch(output);
  });

  it.each([
    ["member --name a", 1],
    ["snapshot save", 128],
    ["endpoint status -w yaml", 4],
  ])("ends `etcdctl %s` with %i", async (line, exitCode) => {
    expect(await etcdctl(...line.split(" "))).toMatchObject({ exitCode, stdout: "" });
  });

  it("is found with its flags, as audit tools look for etcd", async () => {
    const listed = await outputOf(run("ps", ["-ww", "-C", "etcd", "-o", "cmd="], { timeoutMs: WITHIN_MS }));
    expect(listed).toMatch(new RegExp(`^etcd .* --data-dir=${path("first")} `, "m"));
  });

  it("reports a member that is down, and saves no file of it", async () => {
    const down = `--endpoints=127.0.0.1:${(await freePorts(1))[0]}`;
    expect(await etcdctl(down, `--endpoints=${clientUrl}`, "endpoint", "health")).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining(`${clientUrl} is healthy`) as string,
      stderr: expect.stringMatching(/ is unhealthy: .*\nError: unhealthy cluster\n$/) as string,
    });
    expect(await etcdctl(down, "defrag")).toMatchObject({ exitCode: 1, stdout: "" });
    expect(await etcdctl(down, "snapshot", "save", path("failed.db"))).toMatchObject({ exitCode: 5 });
    expect(readdirSync(directory.path).filter((name) => name.startsWith("failed"))).toEqual([]);
  });

  it.each([
    ["cut.db", [], "has no digest"],
    ["cut.db", ["--skip-hash-check"], "is corrupt"],
    ["snap.db", ["--name", "other"], "does not name other"],
    ["snap.db", ["--bump-revision", "5"], "need each other"],
  ])("refuses to restore %s with %j, and leaves nothing", async (file, flags, text) => {
    writeFileSync(path("cut.db"), readFileSync(path("snap.db")).subarray(0, 9000));
    const refused = await etcdutl("snapshot", "restore", path(file), "--data-dir", path("refused"), ...flags);
    expect(refused.stderr).toContain(text);
    expect([refused.exitCode === 0, existsSync(path("refused"))]).toEqual([false, false]);
  });

  it(
    "restores a member with no flag but a directory, which must be empty",
    async () => {
      expect(await outputOf(etcdutl("snapshot", "status", path("snap.db")))).toMatch(
        /^[\da-f]+, 2, \d+, \d+ kB\n$/,
      );
      const restore = (): Promise<ProcessResult> =>
        etcdutl("--data-dir", path("new"), "snapshot", "restore", path("snap.db"));
      await outputOf(restore());
      expect(await restore()).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("not empty") as string,
      });
      await startMember(path("new"));
      expect(await outputOf(etcdctl("get", "a"))).toBe("a\nsaved\n");
    },
    WITHIN_MS,
  );

  it(
    "restores three members into one cluster, at a higher revision",
    async () => {
      await using members = await MemberCluster.plan({ members: 3 });
      const all = members.plans.map(({ name, peerUrl: url }) => `${name}=${url}`);
      for (const { name, dataDir, peerUrl: url } of members.plans) {
        // The order of the members doesn't count.
        all.push(all.shift()!);
        await outputOf(
          etcdutl(
            ...["snapshot", "restore", path("snap.db"), "--name", name, "--data-dir", dataDir],
            ...["--initial-cluster", all.join(), "--initial-advertise-peer-urls", url],
            ...["--initial-cluster-token", "restored", "--bump-revision", "1000", "--mark-compacted"],
          ),
        );
      }
      members.startInitialMembers();
      await members.leader();
      const at = (name: string, ...words: readonly string[]): Promise<ProcessResult> =>
        tool("etcdctl", [...words, "--endpoints", members.planOf(name).address]);
      expect(await outputOf(at("m1", "put", "b", "new", "-w", "json"))).toContain('"revision":1003,');
      expect(await outputOf(at("m2", "get", "a", "c"))).toBe("a\nsaved\nb\nnew\n");
      expect((await at("m3", "get", "a", "--rev", "1001")).stderr).toContain("compacted");
    },
    WITHIN_MS,
  );
});
