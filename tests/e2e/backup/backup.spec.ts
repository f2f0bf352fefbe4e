import { randomBytes } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { BackupKey, BackupRepository, type Manifest, openBlobStore } from "@quorate/backup";

import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { LoadedCluster } from "../support/loaded-cluster";
import type { AcknowledgedWrite } from "../support/write-load";

const withinMs = 40_000;
const FORMER = "former";
/** The only credentials that s3rver accepts. */
const S3_CREDENTIALS = { AWS_ACCESS_KEY_ID: "S3RVER", AWS_SECRET_ACCESS_KEY: "S3RVER" };
/** Longer than an agent needs to ask all members, and than two processes' clocks differ. */
const LOOK_MS = 5000;
const CLOCKS_MS = 100;

// Goal: backups work from end to end under load. Agents come and go while they make a chain of backups. Then
// the cluster is lost, and a new one starts at a revision in the middle of the chain. Corrupt backups are
// refused.
describe("backups of a cluster under load", () => {
  let scene: LoadedCluster;
  let directory: TemporaryDirectory;
  let store: string;
  let keyFile: string;
  let restored: QuorateCluster | undefined;
  const agents: ManagedProcess[] = [];

  beforeAll(async () => {
    directory = await temporaryDirectory("backups");
    store = join(directory.path, "store");
    keyFile = newKey("key");
    scene = await LoadedCluster.start({ members: 3, flags: ["--cluster", FORMER] }, withinMs);
  }, 60_000);

  afterAll(async () => {
    for (const agent of agents) await agent.kill();
    await restored?.[Symbol.asyncDispose]();
    await scene?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, 60_000);

  function newKey(name: string): string {
    const path = join(directory.path, name);
    writeFileSync(path, randomBytes(32).toString("hex"), { mode: 0o600 });
    return path;
  }

  function startAgent(
    name: string,
    target = store,
    schedule = "*/2 * * * * *",
    flags: readonly string[] = [],
  ): ManagedProcess {
    const agent = new ManagedProcess({
      command: [
        ...[nodeExecutable, serviceMain("backup-agent"), "--name", name, "--cluster", FORMER],
        ...[...scene.cluster.serviceFlags, "--target", target, "--encryption-key-file", keyFile],
        ...["--incremental-schedule", schedule, "--verify-schedule", "*/5 * * * * *"],
        ...flags,
      ],
      logPath: join(directory.path, `${name}.log`),
    });
    agent.start();
    agents.push(agent);
    return agent;
  }

  function quorate(...args: string[]): Promise<ProcessResult> {
    return run(nodeExecutable, [serviceMain("quorate"), ...args], {
      timeoutMs: 60_000,
      environment: S3_CREDENTIALS,
    });
  }

  const ofStore = (from = store, key = keyFile): string[] => ["--from", from, "--encryption-key-file", key];

  async function listed(): Promise<readonly Manifest[]> {
    await using blobs = await openBlobStore(store);
    const repository = new BackupRepository(
      { cluster: FORMER, key: await BackupKey.fromFile(keyFile) },
      { store: blobs },
    );
    const { manifests, problems } = await repository.list();
    expect(problems).toEqual([]);
    return manifests;
  }

  function untilMoreThan(count: number): Promise<readonly Manifest[]> {
    return eventually(`more than ${count} backups`, { withinMs, everyMs: 100 }, async () => {
      const backups = await listed();
      return backups.length > count && backups;
    });
  }

  /** Restores to a time. Later writes must be missing, and all keys that were read before it must exist. */
  async function expectRestoredTo(time: number, writes: readonly AcknowledgedWrite[]): Promise<void> {
    const toTime = new Date(time).toISOString();
    const flags = ["--cluster-of", FORMER, "--layout", "dev", "--members", "1", "--to-time", toTime];
    const { stdout } = await quorate(
      "restore",
      ...ofStore(),
      ...flags,
      "--data-dir",
      join(directory.path, "then"),
    );
    const revision = Number(/^Restored revision (\d+) of/.exec(stdout)?.[1]);
    const at = time - performance.timeOrigin;
    const [before, after] = [
      writes.filter(({ returnedAt }) => returnedAt < at - LOOK_MS),
      writes.filter(({ calledAt }) => calledAt > at + CLOCKS_MS),
    ];
    expect([before.length > 0, after.length > 0]).toEqual([true, true]);
    expect(Math.max(...before.map((write) => write.revision))).toBeLessThanOrEqual(revision);
    expect(Math.min(...after.map((write) => write.revision))).toBeGreaterThan(revision);
  }

  const logOf = (name: string): string => readFileSync(join(directory.path, `${name}.log`), "utf8");

  it("are made on request, with and without an agent", async () => {
    const cluster = ["--cluster", FORMER, ...scene.cluster.serviceFlags];
    const nobody = await quorate("backup", "status", ...cluster);
    expect([nobody.exitCode, nobody.stderr]).toEqual([1, expect.stringMatching(/no backup agent is active/)]);
    await scene.client.put({ key: Buffer.from("asked"), value: Buffer.from("for") });

    const other = join(directory.path, "other");
    const here = ["--target", other, "--encryption-key-file", keyFile];
    const first = await quorate("backup", "now", ...cluster, ...here);
    expect([first.exitCode, first.stdout]).toEqual([0, expect.stringMatching(/^Backed up: \S+-full-/)]);
    const again = await quorate("backup", "now", ...cluster, ...here);
    expect([again.exitCode, again.stdout]).toEqual([0, expect.stringMatching(/^Nothing has changed since/)]);

    const agent = startAgent("asked", other, "off");
    await eventually("the agent to be active", { withinMs }, () =>
      logOf("asked").includes("makes the backups now"),
    );
    const { exitCode, stdout } = await quorate("backup", "now", "--full", ...cluster);
    expect([exitCode, stdout]).toEqual([0, expect.stringMatching(/^Backed up: \S+-full-/)]);
    const verified = await quorate("backup", "verify", "--all", ...cluster, "--encryption-key-file", keyFile);
    expect([verified.exitCode, verified.stdout.split(" is whole").length - 1]).toEqual([0, 2]);
    await agent.kill("SIGTERM");
    expect(logOf("asked")).toContain("stopped");
  }, 60_000);

  it("are stored in object storage and restored from it", async () => {
    const [port] = await freePorts(1);
    const server = new ManagedProcess({
      command: [
        ...[
          join(repositoryRoot, "node_modules/.bin/s3rver"),
          "-d",
          join(directory.path, "s3"),
          "-a",
          "127.0.0.1",
        ],
        ...["-p", `${port}`, "--configure-bucket", "backups"],
      ],
      logPath: join(directory.path, "s3rver.log"),
    });
    agents.push(server);
    server.start();
    await eventually("s3rver to listen", { withinMs, everyMs: 100 }, () =>
      logOf("s3rver").includes("listening"),
    );
    const place = `s3://backups/here?endpoint=${encodeURIComponent(`http://127.0.0.1:${port}`)}`;
    const cluster = ["--cluster", FORMER, ...scene.cluster.serviceFlags];
    for (const command of ["now", "agent"]) {
      const { exitCode, stdout, stderr } = await quorate("backup", command, ...cluster, "--target", place);
      expect(stdout + stderr).toContain("A new target in S3 needs an encryption key");
      expect(exitCode).not.toBe(0);
    }
    const made = await quorate(
      "backup",
      "now",
      ...cluster,
      "--target",
      place,
      "--encryption-key-file",
      keyFile,
    );
    expect(made).toMatchObject({ exitCode: 0, stderr: "" });
    const flags = ["--cluster-of", FORMER, "--layout", "dev", "--data-dir", join(directory.path, "from s3")];
    const restored = await quorate("restore", ...ofStore(place), ...flags);
    expect(restored).toMatchObject({ exitCode: 0, stderr: "" });
    await server.kill();
    const unreachable = await quorate("backup", "list", "--cluster", FORMER, ...ofStore(place));
    expect([unreachable.exitCode, unreachable.stderr]).toEqual([
      1,
      expect.stringMatching(/Cannot use s3:.*ECONNREFUSED/),
    ]);
    expect(unreachable.stderr).not.toContain(S3_CREDENTIALS.AWS_SECRET_ACCESS_KEY);
  }, 60_000);

  it("are complete or absent, even if the agent is killed while it writes", async () => {
    const target = join(directory.path, "interrupted");
    for (let at = 0; at < 20; at += 1)
      await scene.client.put({ key: Buffer.from(`large/${at}`), value: randomBytes(100_000) });
    const slow = startAgent("slow", target, "* * * * * *", ["--bytes-per-second", "200000"]);
    const unfinished = (): number[] =>
      readdirSync(target, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => statSync(join(parentPath, name)).size);
    await eventually("a backup that is half written", { withinMs, everyMs: 10 }, () => {
      return existsSync(target) && unfinished().some((bytes) => bytes > 0);
    });
    await slow.kill();
    expect(unfinished()).toHaveLength(1);
    const list = (): Promise<ProcessResult> =>
      quorate("backup", "list", "--cluster", FORMER, ...ofStore(target), "-w", "json");
    expect(await list()).toMatchObject({ exitCode: 0, stdout: "[]\n", stderr: "" });

    const next = startAgent("next", target, "* * * * * *");
    await eventually("a backup after it", { withinMs, everyMs: 200 }, async () => {
      return (JSON.parse((await list()).stdout) as unknown[]).length > 0;
    });
    await next.kill("SIGTERM");
    expect(await quorate("backup", "verify", "--all", "--cluster", FORMER, ...ofStore(target))).toMatchObject(
      {
        exitCode: 0,
      },
    );
  }, 100_000);

  it("are made by one of two agents, also after one is killed, and restore a revision in their middle", async () => {
    const load = scene.load("load/", 2, { pace: "calm" });
    const first = startAgent("first");
    await untilMoreThan(1);
    startAgent("second");
    await first.kill();
    const taken = await untilMoreThan((await listed()).length);
    first.start();
    const status = await eventually("the second agent to be active", { withinMs, everyMs: 100 }, async () => {
      const flags = ["--cluster", FORMER, "--nats-url", scene.cluster.brokerUrl, "-w", "json"];
      const { exitCode, stdout } = await quorate("backup", "status", ...flags);
      return exitCode === 0 && (JSON.parse(stdout) as { active: { name: string }; late: boolean });
    });
    expect([status.active.name, status.late]).toEqual(["second", false]);
    await untilMoreThan(taken.length);
    const backups = await eventually("a backup that tells of a time before it", { withinMs }, async () => {
      const all = await listed();
      return all.at(-1)!.marks.length > 0 && all;
    });
    await eventually("a verification", { withinMs }, () => logOf("second").includes('"verified"'));
    await load.stop();
    expect(load.failed).toEqual([]);
    expect(backups[0]?.kind).toBe("full");
    expect(backups.slice(1).every(({ kind }) => kind === "incremental")).toBe(true);

    const revision = Math.floor((backups.at(-1)!.revision + backups.at(-2)!.revision) / 2);
    const { hash } = await scene.client.call(etcdMethods.hashKv, { revision });
    for (const agent of agents) await agent.kill("SIGTERM");
    const list = await quorate("backup", "list", "--cluster", FORMER, ...ofStore(), "-w", "json");
    expect((JSON.parse(list.stdout) as { id: string }[]).map(({ id }) => id)).toEqual(
      (await listed()).map(({ id }) => id),
    );
    await scene.cluster[Symbol.asyncDispose]();
    await expectRestoredTo(backups.at(-1)!.marks.at(-1)!.time, load.acknowledged);

    const target = await temporaryDirectory("restored");
    const flags = [
      "--cluster-of",
      FORMER,
      "--layout",
      "dev",
      "--to-revision",
      `${revision}`,
      "--keep-revisions",
    ];
    const { exitCode, stderr } = await quorate(
      ...["restore", ...ofStore(), ...flags, "--data-dir", join(target.path, "data")],
    );
    expect([exitCode, stderr]).toEqual([0, ""]);
    restored = await QuorateCluster.start({ members: 3, directory: target, keepData: true });
    const client = new EtcdClient({ address: restored.address() });
    try {
      expect((await client.call(etcdMethods.hashKv, { revision })).hash).toBe(hash);
      const { kvs } = await client.range({
        key: Buffer.from("load/"),
        rangeEnd: Buffer.from("load0"),
        revision,
      });
      const found = new Map(
        kvs?.map(({ key, value, modRevision }) => [
          Buffer.from(key ?? []).toString(),
          { value: Buffer.from(value ?? []).toString(), revision: Number(modRevision) },
        ]),
      );
      const before = load.acknowledged.filter((write) => write.revision <= revision);
      expect(before.length).toBeGreaterThan(0);
      for (const write of before) {
        const { key, value } = write;
        const kept = found.get(key);
        expect(kept?.revision).toBeGreaterThanOrEqual(write.revision);
        if (kept?.revision === write.revision) expect(kept.value).toBe(value);
      }
      const { header } = await client.put({ key: Buffer.from("goes on") });
      expect(Number(header?.revision)).toBeGreaterThan(revision);
    } finally {
      client.close();
    }
  }, 240_000);

  it.each<[string, RegExp, (dataOf: (at: number) => string) => string[]]>([
    ["changed", /Cannot use backup/, (dataOf) => (changeByte(dataOf(0)), [])],
    ["cut short", /Cannot use backup/, (dataOf) => (truncateSync(dataOf(0), 100), [])],
    ["another one", /Cannot use backup/, (dataOf) => (copyFileSync(dataOf(1), dataOf(0)), [])],
    ["of another key", /another key/, () => [newKey("other-key")]],
  ])(
    "are refused when one is %s",
    async (what, text, corrupt) => {
      const copy = join(directory.path, `store ${what}`);
      await run("cp", ["-r", store, copy], { timeoutMs: 10_000 });
      const ids = readdirSync(join(copy, FORMER)).toSorted();
      const [key = keyFile] = corrupt((at) => join(copy, FORMER, ids[at]!, "data"));
      const verified = await quorate("backup", "verify", "--all", "--cluster", FORMER, ...ofStore(copy, key));
      expect([verified.exitCode, verified.stderr]).toEqual([1, expect.stringMatching(text)]);
      const target = join(directory.path, `data ${what}`);
      const flags = ["--cluster-of", FORMER, "--layout", "dev", "--data-dir", target];
      const { exitCode, stderr } = await quorate("restore", ...ofStore(copy, key), ...flags);
      expect([exitCode, stderr]).toEqual([1, expect.stringMatching(text)]);
    },
    60_000,
  );
});

function changeByte(path: string): void {
  const bytes = readFileSync(path);
  const at = bytes.length >> 1;
  bytes[at] = bytes[at]! ^ 1;
  writeFileSync(path, bytes);
}
