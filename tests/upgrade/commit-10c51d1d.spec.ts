import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { prefix as keysBelow, QuorateClient } from "@quorate/client";

import { whereEtcdIsInstalled } from "../compatibility/etcd-installed";
import { damage } from "../e2e/disk-damage";
import { killAndWait } from "../harness/child-process";
import { EtcdMembers } from "../harness/etcd-members";
import { eventually } from "../harness/eventually";
import { QuorateCluster } from "../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { SecuredMembers } from "../harness/secured-members";
import { ReleasedBuild, start } from "./released-build";
import { declareRollingUpgrades } from "./rolling-upgrades";

// The folders of members hold their addresses, so the release writes them during the test. One file has all tests that need its
// build, which takes several seconds.

const ALL = ["m1", "m2", "m3"];
const WITHIN_MS = 60_000;
const present = serviceMain("quorate");
const release = new ReleasedBuild("10c51d1db3717bd2a95614dbd4b892b36385c7dd");

function planRelease(members: number, ...flags: readonly string[]): Promise<SecuredMembers> {
  return SecuredMembers.plan({ members, flags, program: release.program });
}

/**
 * Healing in this release can wait for ever: two of its members lose each other's answers if they happen to have two direct connections.
 * Every such pair here includes m2, so it gets no direct connections.
 */
async function planHealingRelease(): Promise<SecuredMembers> {
  const cluster = await planRelease(3, "--auto-heal");
  const flags = [...cluster.members.planOf("m2").flags, "--direct-connections", "off"];
  cluster.members.replan("m2", { flags, environment: undefined });
  return cluster;
}

describe("a cluster of 10c51d1d", () => {
  declareRollingUpgrades(release, planHealingRelease);

  for (const [survivorBuild, formerBuild] of [
    ["10c51d1d", "this build"],
    ["this build", "10c51d1d"],
  ])
    release.scenario(
      `is recovered on a member of ${survivorBuild}, and members of ${formerBuild} join it`,
      async () => {
        const [survivor, former] =
          survivorBuild === "this build" ? [present, release.program] : [release.program, present];
        await using cluster = await planRelease(3);
        const { members, operator } = cluster;
        for (const name of ALL) members.install(name, name === "m1" ? survivor : former);
        await cluster.found();
        await cluster.kill("m2", "m3");
        await operator.until("m1 to lose its leader", async () => !(await operator.isReady("m1")));
        expect(await cluster.recover("m1", survivor)).toMatchObject({ exitCode: 0 });
        await operator.write("m1");
        members.start("m2");
        await operator.untilWhole(["m1", "m2"]);
        expect(existsSync(cluster.pathOf("m2", "former-1/member/raft"))).toBe(true);

        // Each build must also read what the other one has noted about the recovery, or m3 finds nobody to give way to.
        await cluster.kill("m1", "m2");
        start(cluster, "m1", former);
        start(cluster, "m2", survivor);
        await operator.write("m2");
        await operator.lead("m2"); // the other two have the same build: see `planHealingRelease`
        members.start("m3");
        await operator.untilHealthy(ALL);
      },
    );
});

describe("this build opens folders of 10c51d1d", () => {
  release.scenario(
    "after a recovery: the survivor, a former member, and one that has set its data aside",
    async () => {
      await using cluster = await planRelease(3);
      const { members, operator } = cluster;
      await cluster.found();
      await cluster.kill(...ALL);
      expect(await cluster.recover("m1", release.program)).toMatchObject({ exitCode: 0 });
      members.start("m1");
      await operator.write("m1");
      // The broker of a frozen member still tells of the recovery, but nobody admits m3.
      members.signal("m1", "SIGSTOP");
      members.start("m3");
      await cluster.untilLogged("m3", "sets its data aside");
      await cluster.kill("m1", "m3");
      expect(readFileSync(cluster.pathOf("m3", "recovered.json"), "utf8")).toContain("rejoin");

      for (const name of ALL) start(cluster, name, present);
      await operator.untilHealthy(ALL);
      for (const name of ALL)
        expect(readdirSync(cluster.pathOf(name)).filter((entry) => entry.startsWith("former-"))).toEqual([
          "former-1",
        ]);
    },
  );

  for (const moment of ["before it has changed anything", "between moving the former and the new data"])
    release.scenario(`after a recovery was killed ${moment}`, async () => {
      await using cluster = await planRelease(2);
      const { operator } = cluster;
      const path = (name: string): string => cluster.pathOf("m1", name);
      await cluster.found();
      await cluster.kill("m1", "m2");
      await leaveOrder(cluster, "m1");
      const order = JSON.parse(readFileSync(path("recovery.json"), "utf8")) as { readonly revision: number };
      if (moment.startsWith("between")) {
        // No kill can be aimed between two renames, so the last steps of a whole run are undone.
        expect(await cluster.recover("m1", release.program)).toMatchObject({ exitCode: 0 });
        renameSync(path("member"), path("recovery.new"));
        cpSync(path("former-1/member.json"), path("member.json"));
        rmSync(path("recovered.json"));
        writeFileSync(path("recovery.json"), JSON.stringify({ ...order, isStaged: true }));
      }

      start(cluster, "m1", present);
      expect((await operator.write("m1")).revision).toBeGreaterThan(order.revision);
      start(cluster, "m2", present);
      await operator.untilWhole(["m1", "m2"]);
      expect(existsSync(path("former-1/member/raft"))).toBe(true);
    });

  release.scenario(
    "during a healing: admission asked, data set aside, also half-way, and admission granted",
    async () => {
      await using cluster = await planHealingRelease();
      const { members, operator } = cluster;
      const path = (name: string, ...parts: readonly string[]): string =>
        cluster.pathOf(name, "member", ...parts);
      const admission = (name: string): { readonly memberId: string; readonly isGranted: boolean } =>
        JSON.parse(readFileSync(path(name, "admission.json"), "utf8")) as ReturnType<typeof admission>;
      const healed = async (name: string): Promise<string> => {
        start(cluster, name, present);
        await operator.untilWhole(ALL);
        await operator.write(name);
        return operator.idOf(name);
      };
      /** Leaves the folder as it is right after the old data were moved. @returns The member's old id. */
      const setAside = async (name: string): Promise<string> => {
        const id = await operator.idOf(name);
        await members.kill(name);
        damage.logManifest(path(name));
        members.start(name);
        await operator.until("data to be set aside", () => existsSync(path(name, "set-aside-1")), 10);
        await members.kill(name);
        for (const entry of readdirSync(path(name)))
          if (entry !== "set-aside-1") rmSync(path(name, entry), { recursive: true });
        return id;
      };
      await cluster.found();

      await setAside("m3");
      for (const name of ["m1", "m2"]) members.signal(name, "SIGSTOP");
      members.start("m3");
      const asked = await operator.until("m3 to ask", () => admission("m3"));
      await members.kill("m3");
      for (const name of ["m1", "m2"]) members.signal(name, "SIGCONT");
      expect(asked.isGranted).toBe(false);
      expect(await healed("m3")).toBe(asked.memberId);

      const firstId = await setAside("m1");
      expect(await healed("m1")).not.toBe(firstId);

      const secondId = await setAside("m2");
      renameSync(path("m2", "set-aside-1"), path("m2", "setting-aside"));
      renameSync(path("m2", "setting-aside/state"), path("m2", "state"));
      expect(await healed("m2")).not.toBe(secondId);
      for (const name of ["m1", "m2"])
        expect(readdirSync(path(name, "set-aside-1"))).toEqual(expect.arrayContaining(["raft", "state"]));

      await members.kill("m3");
      await members.wipe("m3");
      start(cluster, "m3", release.program);
      await operator.until("m3 to be admitted", () => admission("m3").isGranted, 5);
      await members.kill("m3");
      const granted = admission("m3");
      expect(await healed("m3")).toBe(granted.memberId);
    },
  );

  release.scenario(
    "after --force-new-cluster, and doesn't force again while the flag is left in place",
    async () => {
      await using cluster = await planRelease(2);
      const { members, operator } = cluster;
      await cluster.found();
      await cluster.kill("m1", "m2");
      members.start("m1", "--force-new-cluster");
      await operator.write("m1");
      const forced = await operator.untilListed("m1");

      for (const flags of [["--force-new-cluster"], []]) {
        await members.kill("m1");
        start(cluster, "m1", present, ...flags);
        await operator.untilWhole(["m1"]);
        expect(await operator.untilListed("m1")).toEqual(forced);
      }
    },
  );
});

whereEtcdIsInstalled("this build opens a folder of etcd", () => {
  /** Runs etcd with users and a key. */
  async function runEtcd({ members, operator }: SecuredMembers, etcd: EtcdMembers): Promise<string> {
    etcd.start(members.founders[0]!);
    await operator.write("m1");
    await operator.enableUsers("m1");
    return (await operator.untilListed("m1")).clusterId;
  }

  release.scenario("that 10c51d1d has prepared, and uses the prepared data", async () => {
    await using cluster = await planRelease(1);
    await using etcd = new EtcdMembers(cluster.members);
    const { members, operator } = cluster;
    const clusterId = await runEtcd(cluster, etcd);
    expect(await members.takeover("m1", "prepare").ended).toMatchObject({ exitCode: 0 });
    await operator.write("m1");
    await etcd.end("m1", "SIGKILL");

    start(cluster, "m1", present);
    await operator.untilWhole(["m1"]);
    expect((await operator.untilListed("m1")).clusterId).toBe(clusterId);
    expect(members.logOf("m1")).toContain("going on from the prepared data");
    expect(members.logOf("m1")).not.toContain("the prepared data are not used");
  });

  release.scenario("that 10c51d1d has taken over, and that release can open it again", async () => {
    await using cluster = await planRelease(1);
    await using etcd = new EtcdMembers(cluster.members);
    const { members, operator } = cluster;
    const clusterId = await runEtcd(cluster, etcd);
    await etcd.end("m1", "SIGKILL");

    for (const program of [release.program, present, release.program]) {
      start(cluster, "m1", program);
      await operator.write("m1");
      await operator.untilWhole(["m1"]);
      expect((await operator.untilListed("m1")).clusterId).toBe(clusterId);
      await members.kill("m1");
    }
  });
});

/** Kills `quorate recover` of 10c51d1d after it has written its order. The folder's lock keeps it from going further. */
async function leaveOrder(cluster: SecuredMembers, name: string): Promise<void> {
  await using cleanUp = new AsyncDisposableStack();
  const holder = spawn("flock", ["--no-fork", cluster.pathOf(name, "recovery.lock"), "cat"]);
  cleanUp.adopt(holder, killAndWait).stdin.write("cat repeats this once it has the lock\n");
  await once(holder.stdout, "data");
  const words = [release.program, "recover", "--yes", "--data-dir", cluster.pathOf(name)];
  cleanUp.adopt(spawn(nodeExecutable, words, { stdio: "ignore" }), killAndWait);
  await cluster.operator.until("the order", () => existsSync(cluster.pathOf(name, "recovery.json")));
}

/** Finishes each job with the time at which it got it. */
const RELEASED_WORKER = `
  const [library, servers, cluster] = process.argv.slice(1);
  require(library).QuorateClient.connect({ servers, cluster }).then((client) =>
    client.queue("mails").work((job) => job.finish((tx) => tx.put("done/" + job.text, "" + Date.now()))),
  );`;

describe("a worker of 10c51d1d", () => {
  release.scenario("shares a queue with one of this build, and takes no job before its time", async () => {
    await using cluster = await QuorateCluster.start({ members: 1 });
    await using client = await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
    await using cleanUp = new AsyncDisposableStack();
    const queue = client.queue("mails");
    const notBefore = Date.now() + 1500;
    await queue.add("delayed", { delayMs: 1500 });
    await queue.add("chosen", { id: "order-7" });
    await queue.add("never", { delayMs: 86_400_000 });
    const args = [join(release.workspace, "libs/client/dist/package"), cluster.brokerUrl, cluster.name];
    cleanUp.adopt(spawn(nodeExecutable, ["-e", RELEASED_WORKER, ...args], { stdio: "inherit" }), killAndWait);
    await eventually(
      "the first job",
      { withinMs: WITHIN_MS },
      async () => (await client.get("done/chosen")) !== undefined,
    );

    // Only a worker of this build ends a delay. It gives back what it gets, so that the other one finishes it.
    await eventually("the delayed job", { withinMs: WITHIN_MS }, async () => {
      await (await client.queue("mails", { attemptsMax: 1000 }).tryTake())?.giveBack();
      return (await client.get("done/delayed")) !== undefined;
    });
    const { keyValues } = await client.range(keysBelow("done/"));
    expect(keyValues.map(({ keyText, version }) => `${keyText} ${version}`)).toEqual([
      "done/chosen 1",
      "done/delayed 1",
    ]);
    expect(Number(keyValues[1]!.text)).toBeGreaterThanOrEqual(notBefore);
    expect(await queue.counts()).toEqual({ waiting: 1, delayed: 1, taken: 0, dead: 0 });
  });
});
