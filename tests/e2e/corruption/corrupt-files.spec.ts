import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { leaderOf, waitForAppliedIndex, settledMemberStates } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { corruptData, putBack, type Corruption } from "./disk-corruption";
import { WriteLoad } from "../support/write-load";

const recoveryMaxMs = 60_000;
const dataDirectoryRefused = 73;
const haltLooksMs = 5000;

type Victim = "leader" | "follower";

const repairs = /repair mode: the log lost entries/;

/** Corruption from which a member of three recovers by itself, and its log message. */
const healed: readonly (readonly [
  what: string,
  victim: Victim,
  hurt: Corruption,
  says: RegExp | undefined,
])[] = [
  ["a bit of its log", "follower", corruptData.logWalFlip, repairs],
  ["a bit of its log", "leader", corruptData.logWalFlip, /write-ahead log is corrupt/],
  ["a bit near the end of its log", "leader", corruptData.logWalFlipNearEnd, /write-ahead log/],
  ["a stretch of its log", "follower", corruptData.logWalErased, repairs],
  ["half of its log", "leader", corruptData.logWalCut, repairs],
  ["the last bytes of its log", "follower", corruptData.logWalTorn, /middle of a record/],
  ["the newest file of its log", "leader", corruptData.logWalRemoved, repairs],
  ["a slot of its anchor", "leader", corruptData.anchorSlot, /one of the two copies of the anchor/],
  ["a bit of its state", "leader", corruptData.stateWalFlip, undefined],
  ["the newest file of its state", "follower", corruptData.stateWalRemoved, undefined],
];

/** Corruption that hides a member's promises. It can't recover, and ends with the documented exit code. */
const refused: readonly (readonly [what: string, hurt: Corruption, says: RegExp])[] = [
  ["blocks of its log's tables", corruptData.logTablesFlip, /is corrupt/],
  ["its log's tables", corruptData.logTablesRemoved, /is corrupt/],
  ["its log's manifest", corruptData.logManifest, /is corrupt/],
  ["its log's manifest, which is gone", corruptData.logManifestRemoved, /is corrupt/],
  ["its log's CURRENT", corruptData.logCurrent, /is corrupt/],
  ["its log's CURRENT, which is gone", corruptData.logCurrentRemoved, /CURRENT/],
  ["its whole log, which is gone", corruptData.logGone, /its log in raft\/ is gone/],
  ["both slots of its anchor", corruptData.anchorBothSlots, /corrupt in both/],
  ["its anchor, which is gone", corruptData.anchorRemoved, /"anchor\\?" is missing/],
];

// Goal: corrupt files of a minority are found, never served and never spread, and the other members repair
// them. Otherwise the member refuses to start. Method: real processes with corrupt files, during writes.
describe("a cluster of three with corrupt disks", () => {
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let directory: TemporaryDirectory;
  let load: WriteLoad;
  const figures: string[] = [];

  beforeAll(async () => {
    directory = await temporaryDirectory("corruption");
    // With healing, a member would set its data aside in place of refusing to start.
    const flags = ["--log-keep-entries", "200", "--auto-heal", "off"];
    cluster = await QuorateCluster.start({ members: 3, flags });
    client = new EtcdClient({ address: cluster.address() });
    // The second start moves data from write-ahead logs to tables, so that both exist.
    for (const name of cluster.members) await restart(name);
    load = new WriteLoad({ prefix: "corruption/", writers: 4, pace: "calm" }, client);
    await load.untilAcknowledged(100, recoveryMaxMs);
  }, 120_000);

  afterAll(async () => {
    await load?.stop();
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
    console.log(figures.join("\n"));
  }, 60_000);

  it.each(healed)(
    "heals %s of the %s",
    async (what, victim, hurt, says) => {
      await load.untilAcknowledged(50, recoveryMaxMs);
      const leader = await leaderOf(cluster, recoveryMaxMs);
      const name = victim === "leader" ? leader : await someFollower();
      await cluster.control("kill", name);
      const saidBefore = logOf(name).length;
      hurt(dirOf(name));
      const from = performance.now();
      await comesBack(name);
      figures.push(`healed in ${Math.round(performance.now() - from)} ms: ${what} (${victim})`);

      if (says !== undefined) expect(logOf(name).slice(saidBefore)).toMatch(says);
    },
    120_000,
  );

  it("refuses to start with corruption that can't be healed, and starts again with the old files", async () => {
    const name = await someFollower();
    await cluster.control("kill", name);
    const copy = join(directory.path, "before");
    cpSync(dirOf(name), copy, { recursive: true });
    for (const [what, hurt, says] of refused) {
      hurt(dirOf(name));
      const { exitCode, stdout, stderr } = await startAlone(name);
      figures.push(`exit code ${exitCode}: ${what}`);
      putBack(copy, dirOf(name));
      expect({ what, exitCode, said: stdout + stderr }).toEqual({
        what,
        exitCode: dataDirectoryRefused,
        said: expect.stringMatching(says) as string,
      });
    }
    await comesBack(name);
  }, 300_000);

  it("repairs a member whose log is an earlier copy, because its anchor is newer", async () => {
    const name = await someFollower();
    await cluster.control("kill", name);
    const copy = join(directory.path, "earlier");
    cpSync(dirOf(name), copy, { recursive: true });
    await comesBack(name);
    await load.untilAcknowledged(100, recoveryMaxMs);
    await cluster.control("kill", name);
    const saidBefore = logOf(name).length;
    putBack(copy, dirOf(name), "raft");

    await comesBack(name);

    expect(logOf(name).slice(saidBefore)).toMatch(repairs);
    figures.push("healed: a log put back from an earlier copy");
  }, 120_000);

  it("recovers all data when all three members have corruption in different places", async () => {
    await load.untilAcknowledged(50, recoveryMaxMs);
    const [first, second, third] = cluster.members as [string, string, string];
    for (const name of cluster.members) await cluster.control("kill", name);
    corruptData.logWalFlip(dirOf(first));
    corruptData.stateWalRemoved(dirOf(second));
    corruptData.anchorSlot(dirOf(third));

    const from = performance.now();
    for (const name of cluster.members) await cluster.control("start", name);
    await cluster.untilWritable(recoveryMaxMs);
    for (const name of cluster.members) await caughtUp(name);
    figures.push(`healed in ${Math.round(performance.now() - from)} ms: all three at different places`);
    await load.untilAcknowledged(50, recoveryMaxMs);
  }, 120_000);

  it.each<[string, (path: string) => void, string]>([
    ["deletes", (path) => rmSync(path, { force: true }), "It was restored"],
    ["empties", (path) => writeFileSync(path, ""), "saved from memory"],
  ])(
    "loses nothing when a cleanup job %s *.log under all running members",
    async (_how, job, says) => {
      const saidBefore = new Map(cluster.members.map((name) => [name, logOf(name).length]));
      const said = (name: string): string => logOf(name).slice(saidBefore.get(name));
      for (const database of ["raft", "state"]) {
        for (const name of cluster.members) {
          const directory = join(dirOf(name), database);
          for (const file of readdirSync(directory)) if (file.endsWith(".log")) job(join(directory, file));
        }
        const warning = new RegExp(`Exclude the data directory.*/${database}.*${says}`);
        await eventually(`warnings about ${database}`, { withinMs: recoveryMaxMs }, () =>
          cluster.members.every((name) => warning.test(said(name))),
        );
      }
      await load.untilAcknowledged(50, recoveryMaxMs);
      for (const name of cluster.members) await cluster.control("kill", name);
      for (const name of cluster.members) await cluster.control("start", name);
      await load.untilAcknowledged(50, recoveryMaxMs);
      for (const name of cluster.members) await caughtUp(name);

      for (const name of cluster.members) expect(said(name)).not.toMatch(/repair mode|ending:/);
    },
    120_000,
  );

  it("stops when all three members have lost the end of their logs", async () => {
    await load.stop();
    await settledMemberStates(cluster, recoveryMaxMs);
    for (const name of cluster.members) await cluster.control("kill", name);
    for (const name of cluster.members) {
      cpSync(dirOf(name), join(directory.path, `whole-${name}`), { recursive: true });
      corruptData.logWalCut(dirOf(name));
    }
    for (const name of cluster.members) await cluster.control("start", name);
    for (const name of cluster.members) {
      await eventually(`${name} to be in repair mode`, { withinMs: recoveryMaxMs }, () =>
        repairs.test(logOf(name).slice(-20_000)),
      );
    }
    await expect(cluster.untilWritable(haltLooksMs)).rejects.toThrow(/in vain/);
    figures.push("halted: all three without the end of their logs");

    for (const name of cluster.members) await cluster.control("kill", name);
    for (const name of cluster.members) putBack(join(directory.path, `whole-${name}`), dirOf(name));
    for (const name of cluster.members) await cluster.control("start", name);
    await cluster.untilWritable(recoveryMaxMs);
  }, 120_000);

  it("has kept all acknowledged writes on all members", async () => {
    await load.stop();
    expect(load.acknowledged.length).toBeGreaterThan(healed.length * 50);
    expect(await load.violations()).toEqual([]);
    const states = await settledMemberStates(cluster, recoveryMaxMs);
    expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
    figures.push(
      `${load.acknowledged.length} acknowledged writes, none lost; ${load.failed.length} without an answer`,
    );
  }, 120_000);

  const dirOf = (name: string): string => join(cluster.dataDir, name);
  const logOf = (name: string): string => readFileSync(join(cluster.dataDir, "logs", `${name}.log`), "utf8");

  /** Starts a member under its supervisor and waits until it has the leader's present data. */
  async function comesBack(name: string): Promise<void> {
    await cluster.control("start", name);
    await caughtUp(name);
  }

  async function caughtUp(name: string): Promise<void> {
    const { appliedIndex } = await waitForAppliedIndex(
      cluster,
      await leaderOf(cluster, recoveryMaxMs),
      0,
      recoveryMaxMs,
    );
    await waitForAppliedIndex(cluster, name, appliedIndex, recoveryMaxMs);
  }

  async function restart(name: string): Promise<void> {
    await cluster.control("kill", name);
    await comesBack(name);
  }

  async function someFollower(): Promise<string> {
    const leader = await leaderOf(cluster, recoveryMaxMs);
    return cluster.members.find((name) => name !== leader)!;
  }

  /** Runs the member without its supervisor until it ends. */
  function startAlone(name: string): Promise<ProcessResult> {
    const [program, ...args] = cluster.process(name).command as [string, ...string[]];
    return run(program, args, { timeoutMs: 30_000 });
  }
});

// No other member can replace the lost data. The member must refuse to start, and must keep everything that
// is left.
describe("a member that is alone, with a corrupt disk", () => {
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let directory: TemporaryDirectory;
  let load: WriteLoad;
  let memberDir: string;
  let copy: string;

  beforeAll(async () => {
    directory = await temporaryDirectory("corruption-alone");
    copy = join(directory.path, "copy");
    // With healing, it would wait for other members in place of ending.
    cluster = await QuorateCluster.start({ members: 1, flags: ["--auto-heal", "off"] });
    client = new EtcdClient({ address: cluster.address() });
    memberDir = join(cluster.dataDir, "n1");
    await cluster.control("kill", "n1");
    await cluster.control("start", "n1");
    await cluster.untilWritable(recoveryMaxMs);
    load = new WriteLoad({ prefix: "alone/", writers: 4 }, client);
    await load.untilAcknowledged(200, recoveryMaxMs);
    await load.stop();
    await cluster.control("kill", "n1");
    cpSync(memberDir, copy, { recursive: true });
  }, 120_000);

  afterAll(async () => {
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, 60_000);

  it.each<[string, Corruption, RegExp]>([
    ["a bit of its log", corruptData.logWalFlip, /lost entries that were acknowledged/],
    ["half of its log", corruptData.logWalCut, /lost entries that were acknowledged/],
    ["the end of its log", corruptData.logWalTorn, /lost entries that were acknowledged/],
    ["the newest part of its log", corruptData.logWalRemoved, /lost entries that were acknowledged/],
    ["its anchor", corruptData.anchorRemoved, /"anchor\\?" is missing/],
    ["both copies of its anchor", corruptData.anchorBothSlots, /corrupt in both/],
    ["its log's manifest", corruptData.logManifest, /is corrupt/],
  ])(
    "refuses to start without %s",
    async (_what, hurt, says) => {
      putBack(copy, memberDir);
      hurt(memberDir);
      const [program, ...args] = cluster.process("n1").command as [string, ...string[]];
      const { exitCode, stdout, stderr } = await run(program, args, { timeoutMs: 30_000 });

      expect({ exitCode, said: stdout + stderr }).toEqual({
        exitCode: dataDirectoryRefused,
        said: expect.stringMatching(says) as string,
      });
    },
    60_000,
  );
});
