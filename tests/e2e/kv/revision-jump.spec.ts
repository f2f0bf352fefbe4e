// Goal: no revision stands for two changes, whichever way a cluster goes on from older data, and nobody
// restores the database that a takeover has left behind. Method: real members, and etcd's own programs beside
// ours.
import { cpSync, existsSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdMembers } from "../../harness/etcd-members";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WITHIN = { withinMs: 60_000 };
const TEST_MS = 240_000;
const DONE = { exitCode: 0 };
const key = Buffer.from("key");

let members: MemberCluster;
let client: EtcdClient;

const dataDir = (): string => members.planOf("m1").dataDir;
const path = (name: string): string => join(dataDir(), "..", name);
const node = (...words: readonly string[]): Promise<ProcessResult> =>
  run(nodeExecutable, words, { timeoutMs: 60_000 });
const quorate = (...words: readonly string[]): Promise<ProcessResult> =>
  node(serviceMain("quorate"), ...words);
const put = async (): Promise<number> => Number((await client.put({ key })).header?.revision);

/** Returns the revision of the first response, which needs no leader. */
async function served(): Promise<number> {
  const { header } = await eventually("a read", WITHIN, () =>
    client.range({ key, serializable: true }, 2000),
  );
  await eventually("a leader", WITHIN, () => client.range({ key }, 2000));
  return Number(header?.revision);
}

function started(...flags: readonly string[]): Promise<number> {
  members.start("m1", ...flags);
  return served();
}

async function lose(): Promise<void> {
  await members.kill("m1");
  rmSync(dataDir(), { recursive: true, force: true });
}

function identity(): string[] {
  const { peerUrl } = members.planOf("m1");
  const names = ["--name=m1", `--initial-cluster=m1=${peerUrl}`, `--initial-cluster-token=${members.name}`];
  return [...names, `--initial-advertise-peer-urls=${peerUrl}`, `--data-dir=${dataDir()}`];
}

const ourTool = (...words: readonly string[]): Promise<ProcessResult> =>
  node(path("etcdctl"), "--endpoints", members.planOf("m1").address, ...words);
const toolOfEtcd = (...words: readonly string[]): Promise<ProcessResult> =>
  run("etcdctl", words, { timeoutMs: 60_000, environment: { ETCDCTL_API: "3" } });

beforeEach(async () => {
  members = await MemberCluster.plan({ members: 1 });
  client = new EtcdClient({ address: members.planOf("m1").address });
  symlinkSync(serviceMain("quorate"), path("etcdctl"));
});

afterEach(async () => {
  client.close();
  await members[Symbol.asyncDispose]();
});

describe("the revision", () => {
  it(
    "jumps after each restore of one backup, and the backups of both sides stay usable",
    async () => {
      const backUp = async (): Promise<void> =>
        expect(
          await quorate("backup", "now", "--target", path("backups"), "--data-dir", dataDir()),
        ).toMatchObject(DONE);
      const restore = async (...flags: readonly string[]): Promise<number> => {
        await lose();
        expect(await quorate("restore", "--from", path("backups"), ...identity(), ...flags)).toMatchObject(
          DONE,
        );
        return await started();
      };
      await started();
      const first = await put();
      await backUp();
      const abandoned = await put();
      await put();
      await backUp();

      let seen = await put();
      for (const _round of [1, 2]) {
        expect(await restore(`--to-revision=${first}`)).toBeGreaterThan(Math.max(seen, 1e9));
        const watch = new EtcdWatch(members.planOf("m1").address);
        watch.create({ key, startRevision: seen + 1 });
        await eventually("the watch to end", WITHIN, () =>
          watch.responses.some(({ compactRevision }) => Number(compactRevision) > seen),
        );
        watch.close();
        seen = await put();
      }
      await members.kill("m1");
      expect(await started()).toBe(seen);

      await backUp();
      expect(await restore(`--to-revision=${abandoned}`, "--keep-revisions")).toBe(abandoned);
      expect((await client.range({ key, revision: first })).kvs).toHaveLength(1);
      expect(await restore(`--to-revision=${first}`, "--bump-revision=1", "--mark-compacted")).toBe(
        first + 1,
      );
    },
    TEST_MS,
  );

  it(
    "jumps when an old copy of an only member is forced, unless it shall be kept",
    async () => {
      await started();
      const copied = await put();
      await members.stop("m1");
      cpSync(dataDir(), path("copy"), { recursive: true });
      const jumped = await started("--force-new-cluster");
      expect(jumped).toBeGreaterThan(1e9);
      await members.kill("m1");
      expect(await started("--force-new-cluster")).toBe(jumped);

      await lose();
      cpSync(path("copy"), dataDir(), { recursive: true });
      expect(await started("--force-new-cluster", "--keep-revisions")).toBe(copied);
    },
    TEST_MS,
  );

  it(
    "jumps after a snapshot is restored, unless it shall be kept",
    async () => {
      await started();
      const saved = await put();
      expect(await ourTool("snapshot", "save", path("saved.db"))).toMatchObject(DONE);
      const restore = async (...flags: readonly string[]): Promise<void> => {
        await lose();
        expect(await ourTool("snapshot", "restore", path("saved.db"), ...identity(), ...flags)).toMatchObject(
          DONE,
        );
      };
      await restore();
      expect(await started()).toBeGreaterThan(1e9);
      await restore("--keep-revisions");
      expect(await started()).toBe(saved);
    },
    TEST_MS,
  );
});

whereEtcdIsInstalled("the database that a takeover has left behind", () => {
  it(
    "is refused in every copy and after etcd's restore, and etcd can still go on from it",
    async () => {
      await using etcd = new EtcdMembers(members);
      etcd.start("m1");
      await served();
      const last = await put();
      await etcd.end("m1", "SIGTERM");
      expect(await started()).toBe(last);
      await put();
      const database = join(dataDir(), "member", "snap", "db");
      cpSync(database, path("copy.db"));
      const stale = { exitCode: 1, stderr: expect.stringMatching(/out of date.*--accept-stale/s) as string };
      const { natsUrl } = members.planOf("m1");
      expect(
        await quorate("import", path("copy.db"), "--skip-hash-check", "--nats-url", natsUrl),
      ).toMatchObject(stale);
      expect(await ourTool("snapshot", "status", database)).toMatchObject(stale);

      await members.stop("m1");
      rmSync(join(dataDir(), "proxy"));
      etcd.start("m1");
      expect(await served()).toBe(last);
      const later = await put();
      await etcd.end("m1", "SIGTERM");
      cpSync(database, path("current.db"));

      const restore = async (
        tool: typeof ourTool,
        file: string,
        ...flags: readonly string[]
      ): Promise<ProcessResult> => {
        await lose();
        return await tool("snapshot", "restore", path(file), "--skip-hash-check", ...identity(), ...flags);
      };
      expect(await restore(ourTool, "copy.db")).toMatchObject(stale);
      expect(existsSync(dataDir())).toBe(false);
      expect(await restore(toolOfEtcd, "copy.db")).toMatchObject(DONE);
      members.start("m1");
      expect(await members.ended("m1")).toBe(73);
      expect(members.logOf("m1")).toContain("lacks every write since that takeover");

      expect(await restore(ourTool, "copy.db", "--accept-stale")).toMatchObject(DONE);
      expect(await started()).toBeGreaterThan(1e9);
      expect(await restore(toolOfEtcd, "current.db")).toMatchObject(DONE);
      expect(await started("--keep-revisions")).toBe(later);
    },
    TEST_MS,
  );
});
