import { LoadedCluster } from "../../e2e/support/loaded-cluster";
import {
  failSyncs,
  injectedFaultCount,
  fillDisk,
  startRecordingSyncs,
  release,
  stallSyncs,
  recordedSyncs,
  type DiskPart,
} from "../../harness/disk-faults";
import { describeWithPreloading } from "../../harness/preloaded-library";
import { eventually } from "../../harness/eventually";
import { cutPower, diskOf, onFaultyDisks } from "../../harness/faulty-disks";
import { leaderOf } from "../../harness/member-states";

const withinMs = 40_000;
const testMs = 120_000;

// All tests use one cluster, so that later tests show the corruption of earlier ones.
describeWithPreloading("a cluster of three whose disks fail", () => {
  let scene: LoadedCluster;

  beforeAll(async () => {
    const flags = ["--log-keep-entries", "100"]; // the state is synced every 20 entries
    scene = await LoadedCluster.start(await onFaultyDisks({ members: 3, flags }), withinMs);
  }, testMs);

  afterAll(async () => {
    await scene?.[Symbol.asyncDispose]();
  }, testMs);

  it.each<[DiskPart]>([["raft"], ["anchor"], ["state"]])(
    "replaces a leader after a failed sync in %s, and gets it back with all data",
    async (part) => {
      const { cluster } = scene;
      const load = scene.load(`sync-failed-${part}/`, 8);
      await load.untilAcknowledged(50, withinMs);
      const leader = await leaderOf(cluster, withinMs);
      const ends = endings(leader).length;
      failSyncs(diskOf(cluster, leader), { part, times: 1 });
      await eventually(`${leader} to end`, { withinMs }, () => endings(leader).length > ends);
      await load.untilAcknowledged(50, withinMs);
      await scene.expectAllAlike();
      // The data of the failed sync is in the page cache, but not on the disk.
      await cutPower(cluster, cluster.members);
      await Promise.all(cluster.members.map((name) => cluster.control("start", name)));
      await load.untilAcknowledged(50, withinMs);
      await load.stop();

      expect(endings(leader)[ends]).toMatch(/exit code 70/);
      expect(await load.violations()).toEqual([]);
      await scene.expectAllAlike();
    },
    testMs,
  );

  it("stops when all disks are full, and goes on with everything acknowledged once there is space", async () => {
    const { cluster } = scene;
    const load = scene.load("full/", 8);
    await load.untilAcknowledged(50, withinMs);
    const ends = new Map(cluster.members.map((name) => [name, endings(name).length]));
    const faults = new Map(cluster.members.map((name) => [name, injectedFaultCount(diskOf(cluster, name))]));
    for (const name of cluster.members) fillDisk(diskOf(cluster, name));
    // Once two members have ended, the third gets no entry and no vote, so it may never write again.
    await eventually("a majority to end, and every member whose write failed", { withinMs }, () => {
      const running = cluster.members.filter((name) => endings(name).length === ends.get(name));
      return (
        running.length < 2 &&
        running.every((name) => injectedFaultCount(diskOf(cluster, name)) === faults.get(name))
      );
    });
    const acknowledged = load.acknowledged.length;
    for (const name of cluster.members) release(diskOf(cluster, name));
    // The supervisor may have given a member up, or may be starting it.
    for (const name of cluster.members) await cluster.control("start", name).catch(() => undefined);
    await load.untilAcknowledged(50, withinMs);
    await load.stop();

    const codes = cluster.members.flatMap((name) => endings(name).slice(ends.get(name)));
    expect(codes.filter((code) => !code.includes("exit code 70"))).toEqual([]);
    expect(load.acknowledged.length).toBeGreaterThan(acknowledged);
    expect(await load.violations()).toEqual([]);
    await scene.expectAllAlike();
  }, 120_000);

  it("replaces a leader whose syncs hang, and gets it back when they end", async () => {
    const { cluster } = scene;
    const load = scene.load("stalled/", 8);
    await load.untilAcknowledged(50, withinMs);
    const leader = await leaderOf(cluster, withinMs);
    const disk = diskOf(cluster, leader);
    const before = injectedFaultCount(disk);
    stallSyncs(disk);
    await eventually("a sync to hang", { withinMs }, () => injectedFaultCount(disk) > before);
    const from = performance.now();
    await load.untilAcknowledged(100, withinMs);
    const gapMs = performance.now() - from;
    const nextLeader = await leaderOf(cluster, withinMs);
    release(disk);
    await load.untilAcknowledged(50, withinMs);
    await load.stop();
    process.stderr.write(`a hanging disk under the leader: 100 writes after ${Math.round(gapMs)} ms\n`);

    expect(nextLeader).not.toBe(leader);
    expect(await load.violations()).toEqual([]);
    await scene.expectAllAlike();
  }, 120_000);

  it("syncs the log once for a single write, and once for many concurrent writes", async () => {
    const { cluster, client } = scene;
    await scene.expectAllAlike();
    const disks = cluster.members.map((name) => diskOf(cluster, name));
    const put = (key: string): Promise<unknown> => client.put({ key: Buffer.from(key) });
    const logSyncs = async (work: () => Promise<unknown>): Promise<number> => {
      disks.forEach(startRecordingSyncs);
      await work();
      return disks.flatMap(recordedSyncs).filter((line) => /^fdatasync raft\/\d+\.log$/.test(line)).length;
    };

    const alone = await logSyncs(async () => {
      for (let count = 0; count < 20; count += 1) await put(`alone/${count}`);
    });
    const together = await logSyncs(() =>
      Promise.all(Array.from({ length: 200 }, (_, count) => put(`together/${count}`))),
    );

    // Two of three members sync before the response, and the third follows. Committing needs no further sync.
    expect(alone).toBeGreaterThanOrEqual(2 * 20);
    expect(alone).toBeLessThan(3 * 30);
    expect(together).toBeGreaterThan(2);
    expect(together).toBeLessThan(3 * 100);
  }, 120_000);

  /** The exits that the supervisor has reported for a member. */
  function endings(name: string): string[] {
    return scene.cluster
      .logOf("supervisor")
      .split("\n")
      .filter((line) => line.includes(`${name} ended`));
  }
});
