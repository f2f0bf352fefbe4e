import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";

import { inheritedEnvironment, killAndWait, succeed } from "../../harness/child-process";
import {
  diskFaultsEnvironment,
  startRecordingSyncs,
  release,
  stallSyncs,
  recordedSyncs,
} from "../../harness/disk-faults";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { losePower, markAllDurable } from "../../harness/power-loss";
import { describeWithPreloading } from "../../harness/preloaded-library";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";

const withinMs = 60_000;
/** 24 MB, so that RocksDB writes tables during a load. */
const [KEYS, VALUE_BYTES] = [3000, 8000];
/** The load is interrupted after this share of its syncs. */
const STAGES = [0.05, 0.25, 0.5, 0.7, 0.85, 0.95, 1];
const SYNC_MS = 10;
const QUORATE = serviceMain("quorate");
const tool = (name: string): string => join(repositoryRoot, "services/quorate/bin", `${name}.js`);

// Goal: wherever a load ends, no member serves a part of the data. A new member's snapshot is in
// power-loss.spec.ts.
describeWithPreloading("a load that is killed, or loses power,", () => {
  let source: MemberCluster;
  let [backups, snapshot, whole] = ["", "", ""];

  beforeAll(async () => {
    source = await MemberCluster.plan({ members: 1 });
    source.startInitialMembers();
    await source.leader();
    const { address, dataDir } = source.planOf("m1");
    const client = new EtcdClient({ address });
    for (let at = 0; at < KEYS; at += 100) {
      const success = Array.from({ length: 100 }, (_, more) => ({
        requestPut: { key: Buffer.from(`k/${at + more}`), value: randomBytes(VALUE_BYTES) },
      }));
      await client.txn({ success });
    }
    client.close();
    [backups, snapshot] = [join(dirname(dataDir), "backups"), join(dirname(dataDir), "snapshot")];
    await succeed(nodeExecutable, [
      QUORATE,
      "backup",
      "now",
      "--rate",
      "0",
      "--data-dir",
      dataDir,
      "--target",
      backups,
    ]);
    await succeed(nodeExecutable, [tool("etcdctl"), "--endpoints", address, "snapshot", "save", snapshot]);
    whole = await outcomeAt(source);
    await source.kill("m1");
  }, 120_000);

  afterAll(() => source[Symbol.asyncDispose]());

  it("leaves nothing to start from, or the whole backup", async () => {
    const restore = async (syncs: number, losesPower: boolean) => {
      await using target = await onFaultyDisk();
      const { dataDir, environment } = target.planOf("m1");
      const words = [QUORATE, "restore", "--from", backups, ...identityOf(target)];
      const child = spawn(nodeExecutable, words, {
        stdio: "ignore",
        env: { ...inheritedEnvironment(), ...environment },
      });
      const ended = once(child, "exit");
      await untilSyncs(dataDir, syncs, () => child.exitCode !== null);
      await (syncs === Infinity ? ended : killAndWait(child));
      const done = recordedSyncs(dataDir).length;
      if (losesPower) losePower(dataDir);
      release(dataDir);
      if (readdirSync(dataDir).length === 0) return { done, outcome: "nothing" };
      target.start("m1");
      return { done, outcome: await outcomeAt(target) };
    };
    const { done, outcome } = await restore(Infinity, true);
    expect(outcome).toBe(whole);

    const outcomes = [];
    for (const [at, share] of STAGES.entries())
      outcomes.push((await restore(Math.ceil(share * done), at % 3 !== 1)).outcome);

    expect(outcomes).toContain("refused");
    expect(outcomes.filter((one) => !["nothing", "refused", whole].includes(one))).toEqual([]);
  }, 300_000);

  it("goes on to the whole snapshot of etcd at the next start", async () => {
    const takeOver = async (syncs: number, losesPower: boolean) => {
      await using target = await onFaultyDisk();
      const { dataDir } = target.planOf("m1");
      await succeed(nodeExecutable, [
        tool("etcdutl"),
        "snapshot",
        "restore",
        snapshot,
        ...identityOf(target),
      ]);
      markAllDurable(dataDir);
      target.start("m1");
      await untilSyncs(dataDir, syncs, () => target.logOf("m1").includes("serving client requests"));
      await target.kill("m1");
      const done = recordedSyncs(dataDir).length;
      if (losesPower) losePower(dataDir);
      release(dataDir);
      target.start("m1");
      return { done, outcome: await outcomeAt(target) };
    };
    const { done, outcome } = await takeOver(Infinity, true);

    const outcomes = [outcome];
    for (const [at, share] of STAGES.slice(0, -1).entries())
      outcomes.push((await takeOver(Math.ceil(share * done), at % 3 !== 1)).outcome);

    expect(outcomes).toEqual(STAGES.map(() => whole));
  }, 300_000);
});

/** A member that has not run, with an empty data directory on a disk with slow syncs. */
async function onFaultyDisk(): Promise<MemberCluster> {
  const target = await MemberCluster.plan({ members: 1 });
  const { dataDir, flags } = target.planOf("m1");
  target.replan("m1", { flags, environment: diskFaultsEnvironment(dirname(dataDir)) });
  mkdirSync(dataDir, { mode: 0o700 });
  markAllDurable(dataDir);
  startRecordingSyncs(dataDir);
  stallSyncs(dataDir, { eachMs: SYNC_MS });
  return target;
}

function identityOf(target: MemberCluster): string[] {
  const { dataDir, peerUrl } = target.planOf("m1");
  return [
    ...["--name", "m1", "--data-dir", dataDir, "--initial-advertise-peer-urls", peerUrl],
    ...["--initial-cluster", `m1=${peerUrl}`, "--initial-cluster-token", target.name],
    // The hash covers the history.
    "--keep-revisions",
  ];
}

function untilSyncs(dataDir: string, syncs: number, isDone: () => boolean): Promise<boolean> {
  return eventually(
    `${syncs} syncs`,
    { withinMs, everyMs: 2 },
    () => isDone() || recordedSyncs(dataDir).length >= syncs,
  );
}

/** Returns the HashKV of the member, or "refused" if it doesn't start. */
function outcomeAt(cluster: MemberCluster): Promise<string> {
  const words = [tool("etcdctl"), "--endpoints", cluster.planOf("m1").address, "endpoint", "hashkv"];
  return eventually("the member to serve or end", { withinMs }, async () => {
    if (cluster.hasEnded("m1")) return "refused";
    if (!cluster.logOf("m1").includes("serving client requests")) return undefined;
    return (await succeed(nodeExecutable, words)).split(",")[1]!.trim();
  });
}
