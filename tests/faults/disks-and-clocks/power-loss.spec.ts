import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";

import { seededPrng } from "@quorate/base";

import { LoadedCluster } from "../../e2e/support/loaded-cluster";
import { lieAboutSyncs, release, stallSyncs } from "../../harness/disk-faults";
import { eventually } from "../../harness/eventually";
import { cutPower, diskOf, onFaultyDisks } from "../../harness/faulty-disks";
import { markAllDurable } from "../../harness/power-loss";
import { describeWithPreloading } from "../../harness/preloaded-library";

const withinMs = 40_000;
const lossesOfPower = 3;
const syncMs = 100;
/** Longer than an election timeout. For that time a leader keeps entries that a silent member lacks. */
const keptForMs = 1500;

// Goal: acknowledged writes are synced. kill -9 can't test this, because unsynced data stays in the page
// cache. Method: all members lose power at once under load, several times. Syncs are slow, so that a response
// before its sync would show. Every second time a random part of the unsynced data survives, and files end in
// the middle of a record. QUORATE_SEED repeats the draws.
describeWithPreloading("the power of all members", () => {
  const seed = Number(process.env["QUORATE_SEED"] ?? Date.now() % 1_000_000);

  it.each([3, 1])(
    "may fail without the loss of an acknowledged write, in a cluster of %d",
    async (members) => {
      await using scene = await LoadedCluster.start(await onFaultyDisks({ members }), withinMs);
      const { cluster } = scene;
      const prng = seededPrng(seed);
      const load = scene.load("power/", 32);
      let bytes = 0;
      for (let loss = 0; loss < lossesOfPower; loss += 1) {
        for (const name of cluster.members) stallSyncs(diskOf(cluster, name), { eachMs: syncMs });
        await load.untilAcknowledged(150, withinMs);
        const random = (): number => prng.next() / 2 ** 32;
        const lost = await cutPower(cluster, cluster.members, loss % 2 === 1 ? { random } : {});
        bytes += lost.bytes;
        for (const name of cluster.members) release(diskOf(cluster, name));
        await Promise.all(cluster.members.map((name) => cluster.control("start", name)));
      }
      await load.untilAcknowledged(150, withinMs);
      await load.stop();
      process.stderr.write(
        `seed ${seed}: ${load.acknowledged.length} acknowledged, ${bytes} unsynced bytes lost, longest gap ${Math.round(load.longestGapMs())} ms\n`,
      );

      expect(bytes).toBeGreaterThan(0);
      expect(await load.violations()).toEqual([]);
      await scene.expectAllAlike();
    },
    180_000,
  );

  it("may fail after a state was rebuilt and its log compacted", async () => {
    const flags = ["--log-keep-entries", "50"];
    await using scene = await LoadedCluster.start(await onFaultyDisks({ members: 1, flags }), withinMs);
    const { cluster } = scene;
    const disk = diskOf(cluster, "n1");
    await cluster.control("kill", "n1");
    rmSync(join(disk, "state"), { recursive: true });
    markAllDurable(disk);
    await cluster.control("start", "n1");
    const load = scene.load("anew/", 2); // many entries
    await load.untilAcknowledged(400, withinMs);
    await cutPower(cluster, ["n1"]);
    await cluster.control("start", "n1");
    await load.untilAcknowledged(50, withinMs);
    await load.stop();

    expect(await load.violations()).toEqual([]);
  }, 180_000);

  it("may fail at each step of a snapshot", async () => {
    const flags = ["--log-keep-entries", "20"];
    await using scene = await LoadedCluster.start(await onFaultyDisks({ members: 3, flags }), withinMs);
    const { cluster } = scene;
    const member = await scene.someFollower();
    const disk = diskOf(cluster, member);
    const stands = (prefix: string) => readdirSync(disk).some((name) => name.startsWith(prefix));
    const installed = scene.snapshotsOf(member);
    const steps: readonly (() => boolean)[] = [
      () => stands("state.incoming"),
      () => stands("state.sealed-") || scene.snapshotsOf(member) > installed,
      () => scene.snapshotsOf(member) > installed,
    ];
    for (const [at, isThere] of steps.entries()) {
      await cluster.control("kill", member);
      const killedAt = performance.now();
      const load = scene.load(`step-${at}/`, 1); // one entry for each write
      await eventually("writes whose entries are kept for nobody", { withinMs }, () => {
        return load.acknowledged.filter(({ calledAt }) => calledAt > killedAt + keptForMs).length > 50;
      });
      await load.stop();
      stallSyncs(disk, { eachMs: syncMs });
      await cluster.control("start", member);
      await eventually(`step ${at} of a snapshot`, { withinMs, everyMs: 2 }, isThere);
      await cutPower(cluster, [member]);
      release(disk);
      await cluster.control("start", member);
    }

    await scene.expectAllAlike();
  }, 180_000);

  it("causes lost writes if disks only pretend to sync, so this suite detects a missing sync", async () => {
    await using scene = await LoadedCluster.start(await onFaultyDisks({ members: 1 }), withinMs);
    const { cluster } = scene;
    const load = scene.load("lies/", 8);
    await load.untilAcknowledged(100, withinMs);
    lieAboutSyncs(diskOf(cluster, "n1"));
    await load.untilAcknowledged(100, withinMs);
    await load.stop();
    await cutPower(cluster, ["n1"]);
    await cluster.control("start", "n1");
    await cluster.untilWritable(withinMs);

    const missing = (await load.violations()).filter((violation) => violation.includes("is missing"));
    expect(missing.length).toBeGreaterThanOrEqual(100);
  }, 60_000);
});
