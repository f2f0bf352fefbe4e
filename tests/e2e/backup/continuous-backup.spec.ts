import { randomBytes } from "node:crypto";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";

import {
  BackupRepository,
  findChainToTarget,
  chainLinksById,
  openBlobStore,
  type Manifest,
} from "@quorate/backup";
import { prefix, QuorateClient } from "@quorate/client";

import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster, SMALL_BALLAST } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const WAIT = { withinMs: 60_000, everyMs: 100 };
const quorate = (...args: string[]) =>
  run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: 60_000 });

// Goal: a real member, agent and commands, in a store that is too large for a hash in each backup.
describe("a continuous backup", () => {
  let directory: TemporaryDirectory;
  let members: MemberCluster;
  let client: QuorateClient;
  let agent: ManagedProcess;
  const path = (name: string): string => join(directory.path, name);
  const dataDir = (): string => members.planOf("m1").dataDir;
  const undelete = (...args: string[]) => quorate("undelete", ...args, "--data-dir", dataDir());
  const values = async (start: string) =>
    Object.fromEntries(
      (await client.range(prefix(start))).keyValues.map(({ keyText, text }) => [keyText, text]),
    );

  function startAgent(target: string, ...flags: string[]): ManagedProcess {
    const command = [nodeExecutable, serviceMain("quorate"), "backup", "agent", "--data-dir", dataDir()];
    const started = new ManagedProcess({
      command: [...command, "--target", path(target), ...flags],
      logPath: path(`${target}.log`),
    });
    started.start();
    return started;
  }

  async function withRepository<T>(
    target: string,
    work: (repository: BackupRepository) => Promise<T>,
  ): Promise<T> {
    await using store = await openBlobStore(path(target));
    return await work(new BackupRepository({ cluster: members.name, key: undefined }, { store }));
  }

  const listed = async (target = "backups") =>
    (await withRepository(target, (repository) => repository.list())).manifests;

  /** @returns A time at which the backups have this revision. */
  async function backedUp(revision: number, target = "backups"): Promise<string> {
    await eventually(
      `a backup of ${revision}`,
      WAIT,
      async () => findChainToTarget(await listed(target), "newest").revision >= revision,
    );
    return new Date().toISOString();
  }

  /** Changes a stored value and seals the backup again, as a fault before the checksums would. */
  async function alter(target: string, from: string, to: string): Promise<void> {
    await withRepository(target, async (repository) => {
      for (const manifest of (await repository.list()).manifests.filter(
        ({ kind }) => kind === "incremental",
      )) {
        const chunks: Buffer[] = [];
        for await (const chunk of repository.read(manifest)) chunks.push(Buffer.from(chunk));
        const chunk = chunks.find((one) => one.includes(from));
        if (chunk === undefined) continue;
        chunk.write(to, chunk.indexOf(from));
        await repository.remove(manifest);
        await repository.write(manifest, ReadableStream.from(chunks), () => manifest);
      }
    });
  }

  const logged = (target: string, text: RegExp) =>
    eventually(`${text} in the log`, WAIT, () => text.test(readFileSync(path(`${target}.log`), "utf8")));

  beforeAll(async () => {
    directory = await temporaryDirectory("continuous");
    members = await MemberCluster.plan({ members: 1, flags: SMALL_BALLAST });
    members.startInitialMembers();
    await members.leader();
    client = await QuorateClient.connect({ servers: members.planOf("m1").natsUrl, cluster: members.name });
    for (let at = 0; at < 6; at += 1) await client.put(`large/${at}`, randomBytes(1 << 20));
    agent = startAgent("backups", "--continuous");
    await backedUp((await client.put("first", "1")).revision);
  }, 120_000);

  afterAll(async () => {
    await agent?.kill();
    await client?.close();
    await members?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, 60_000);

  it("undoes deletions and overwrites from the history, and leaves alone what has changed since the plan", async () => {
    const [lease, expired] = [await client.grantLease(600), await client.grantLease(600)];
    for (const name of ["deleted", "overwritten", "raced", "same", "vanishing"])
      await client.put(`app/${name}`, "old");
    await client.put("app/leased", "old", { lease: lease.id });
    const { revision } = await client.put("app/expired", "old", { lease: expired.id });
    await client.revokeLease(expired.id);
    for (const name of ["deleted", "leased"]) await client.delete(`app/${name}`);
    for (const name of ["overwritten", "raced", "vanishing", "newer"])
      await client.put(`app/${name}`, "wrong");

    const asOf = ["--prefix", "app/", "--as-of", `${revision}`];
    const plan = await undelete(...asOf);
    expect(plan.stdout).toBe(
      "create app/deleted\nskip-leased app/expired\ncreate app/leased\noverwrite app/overwritten\noverwrite app/raced\noverwrite app/vanishing\n",
    );
    expect(plan.stderr).toMatch(/1 key can't come back: the lease has expired[^]*1 key didn't exist then/);
    expect(await client.get("app/deleted")).toBeUndefined();

    await client.put("app/raced", "later");
    await client.delete("app/vanishing");
    const again = [...asOf, "--yes", "--plan", /--plan ([\w-]+)/.exec(plan.stderr)![1]!];
    for (const came of ["3 keys", "0 keys"])
      expect(await undelete(...again)).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining(
          `${came} came back.\nError: 1 key didn't come back (skip-leased): app/expired.\nLeft alone 2 keys that changed after the plan, such as app/raced`,
        ),
      });
    expect(await values("app/")).toEqual({
      ...{ "app/deleted": "old", "app/leased": "old", "app/overwritten": "old", "app/same": "old" },
      ...{ "app/newer": "wrong", "app/raced": "later" },
    });
    expect((await client.get("app/leased"))?.lease).toBe(lease.id);

    await client.delete("app/deleted");
    expect((await undelete(...again)).stdout).toContain("skip-changed app/deleted\n");
    for (const other of [again.with(1, "app"), again.with(3, `${revision - 1}`)])
      expect(await undelete(...other)).toMatchObject({
        exitCode: 2,
        stderr: expect.stringContaining("made for other keys"),
      });
  }, 60_000);

  it("brings a namespace back from the agent's backups after a compaction, where the released form only warns", async () => {
    const object = (mark = "") => `{"apiVersion":"v1","kind":"Any","metadata":{${mark}"name":"x"}}`;
    const own = [
      "namespaces/shop",
      "services/specs/shop/web",
      "example.com/databases/shop/orders",
      "pods/shop/web",
    ];
    const others = ["pods/shop2/web", "example.com/shop/global", "clusterroles/shop"];
    let revision = 0;
    for (const key of [...own, ...others]) ({ revision } = await client.put(`/registry/${key}`, object()));
    const time = await backedUp(revision);
    await client.put("/registry/namespaces/shop", object('"deletionTimestamp":"2026-01-01T00:00:00Z",'));
    ({ revision } = await client.deleteRange(prefix("/registry/")));
    expect((await undelete("--prefix", "/registry/")).stderr).toContain(
      "/registry/namespaces/shop has a deletionTimestamp",
    );
    await backedUp(revision);
    await client.compact(revision);

    const done = await undelete("--kubernetes-namespace", "shop", "--as-of", time, "--yes");
    expect(done).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(
        /from the backups: 4 keys to create[^]*data of volumes[^]*no definition of databases.example.com/,
      ),
    });
    expect(await values("/registry/")).toEqual(
      Object.fromEntries(own.map((key) => [`/registry/${key}`, object()])),
    );
  }, 60_000);

  it("finds an altered or a lost change at its verification, also one that a later full backup has replaced", async () => {
    await backedUp((await client.put("checked", "the-right-value")).revision);
    const verify = ["--continuous", "--verify-schedule", "@every 2s"];
    await agent.kill();
    for (const copy of ["newest", "earlier"]) cpSync(path("backups"), path(copy), { recursive: true });
    agent = startAgent("backups", ...verify);
    await logged("backups", /"isCompared":true.*"verified"/);
    await agent.kill();

    await alter("newest", "the-right-value", "the-wrong-value");
    agent = startAgent("newest", ...verify);
    await logged(
      "newest",
      /The restored data differs[^]*its verification failed[^]*"kind":"full"[^]*"isCompared":true/,
    );
    await agent.kill();

    agent = startAgent("earlier", "--continuous");
    await eventually(
      "a full backup",
      WAIT,
      async () => (await quorate("backup", "now", "--full", "--data-dir", dataDir())).exitCode === 0,
    );
    await agent.kill();
    cpSync(path("earlier"), path("holed"), { recursive: true });
    await alter("earlier", "the-right-value", "the-wrong-value");
    agent = startAgent("earlier", ...verify);
    await logged("earlier", /The restored data differs[^]*"verified"/);
    await agent.kill();

    const [, firstPiece] = await listed("holed");
    await withRepository("holed", (repository) => repository.remove(firstPiece!));
    agent = startAgent("holed", ...verify);
    await logged("holed", /the changes before it, up to revision \d+, are missing/);
    await agent.kill();
  }, 180_000);

  it("lets scheduled backups of a large store be verified, too", async () => {
    const schedule = ["--incremental-schedule", "@every 1s"];
    agent = startAgent("scheduled", ...schedule);
    await backedUp((await client.put("checked", "before")).revision, "scheduled");
    await backedUp((await client.put("checked", "the-first-value")).revision, "scheduled");
    await agent.kill();
    const newest = (await listed("scheduled")).at(-1)!;
    expect([newest.stream, newest.hashKv]).toEqual([undefined, undefined]);
    await alter("scheduled", "the-first-value", "the-other-value");
    for (const copy of ["scheduled-newest", "scheduled-earlier"])
      cpSync(path("scheduled"), path(copy), { recursive: true });
    await quorate("backup", "now", "--full", "--target", path("scheduled-earlier"), "--data-dir", dataDir());
    for (const copy of ["scheduled-newest", "scheduled-earlier"]) {
      agent = startAgent(copy, ...schedule, "--verify-schedule", "@every 2s");
      await logged(copy, /The restored data differs/);
      await agent.kill();
    }
  }, 180_000);

  it("restores a lost disk to a moment, with the leases and users of that moment", async () => {
    agent = startAgent("backups", "--continuous");
    const ended = await client.grantLease(500);
    await backedUp((await client.put("moment", "early")).revision);
    const granted = await client.grantLease(700);
    await client.revokeLease(ended.id);
    await client.auth.addRole("early");
    const time = await backedUp((await client.put("moment", "wanted")).revision);
    await client.auth.addRole("late");
    await backedUp((await client.put("moment", "late")).revision);
    await agent.kill();
    await members.stop("m1");
    await members.wipe("m1");
    const backups: readonly Manifest[] = await listed();
    expect([chainLinksById(backups).size, backups.filter(({ kind }) => kind === "full").length]).toEqual([
      backups.length,
      1,
    ]);

    const flags = [
      "--same-members",
      "--name",
      "m1",
      "--initial-cluster-token",
      members.name,
      "--data-dir",
      dataDir(),
    ];
    expect(await quorate("restore", "--from", path("backups"), "--to-time", time, ...flags)).toMatchObject({
      exitCode: 0,
    });
    members.start("m1");
    await members.leader();
    await using restored = await QuorateClient.connect({
      servers: members.planOf("m1").natsUrl,
      cluster: members.name,
    });
    expect((await restored.get("moment"))?.text).toBe("wanted");
    expect(await restored.auth.roles()).toEqual(["early"]);
    expect([await restored.timeToLive(granted.id), await restored.timeToLive(ended.id)]).toMatchObject([
      { grantedSeconds: 700 },
      undefined,
    ]);
  }, 120_000);
});
