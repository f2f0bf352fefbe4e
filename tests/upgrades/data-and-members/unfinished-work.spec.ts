import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";

import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { corruptData } from "../../e2e/corruption/disk-corruption";
import { killAndWait } from "../../harness/child-process";
import { EtcdMembers } from "../../harness/etcd-members";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { SecuredMembers } from "../../harness/secured-members";
import { ReleasedBuild, start } from "./released-build";
import { lastCommit } from "../../harness/earlier-build";

// Goal: this build finishes the recovery, healing or takeover that a release has begun. The directories of
// members hold their addresses, so the release writes them during the test.

const ALL = ["m1", "m2", "m3"];
const present = serviceMain("quorate");
const release = new ReleasedBuild("10c51d1db3717bd2a95614dbd4b892b36385c7dd");
const lastRelease = new ReleasedBuild(lastCommit);

function planRelease(members: number, ...flags: readonly string[]): Promise<SecuredMembers> {
  return SecuredMembers.plan({ members, flags, program: release.program });
}

describe("this build opens directories of 10c51d1d", () => {
  release.scenario(
    "after a recovery: the survivor, a former member, and one that has set its data aside",
    async () => {
      await using cluster = await planRelease(3);
      const { members, operator } = cluster;
      await cluster.bootstrap();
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
      await cluster.bootstrap();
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
      await operator.untilConverged(["m1", "m2"]);
      expect(existsSync(path("former-1/member/raft"))).toBe(true);
    });

  release.scenario(
    "after --force-new-cluster, and doesn't force again while the flag is left in place",
    async () => {
      await using cluster = await planRelease(2);
      const { members, operator } = cluster;
      await cluster.bootstrap();
      await cluster.kill("m1", "m2");
      members.start("m1", "--force-new-cluster");
      await operator.write("m1");
      const forced = await operator.untilListed("m1");

      for (const flags of [["--force-new-cluster"], []]) {
        await members.kill("m1");
        start(cluster, "m1", present, ...flags);
        await operator.untilConverged(["m1"]);
        expect(await operator.untilListed("m1")).toEqual(forced);
      }
    },
  );
});

describe.each([
  ["10c51d1d", release],
  ["the last release", lastRelease],
])("with directories of %s", (_name, build) => {
  const plan = (members: number, ...flags: readonly string[]): Promise<SecuredMembers> =>
    SecuredMembers.plan({ members, flags, program: build.program });

  for (const moment of ["data set aside", "data set aside half-way", "admission asked", "admission granted"])
    build.scenario(`this build finishes a healing: ${moment}`, async () => {
      // With direct connections, members of 10c51d1d can lose each other's responses.
      await using cluster = await plan(3, "--auto-heal", "--direct-connections", "off");
      const { members, operator } = cluster;
      const path = (...parts: readonly string[]): string => cluster.pathOf("m3", "member", ...parts);
      const admission = (): { readonly memberId: string; readonly isGranted: boolean } =>
        JSON.parse(readFileSync(path("admission.json"), "utf8")) as ReturnType<typeof admission>;
      await cluster.bootstrap();
      const formerId = await operator.idOf("m3");
      await members.kill("m3");
      corruptData.logManifest(path());
      members.start("m3");
      await operator.until("data to be set aside", () => existsSync(path("set-aside-1")), 10);
      if (moment === "admission granted")
        await operator.until("an admission", () => admission().isGranted, 5);
      await members.kill("m3");
      if (moment !== "admission granted")
        for (const entry of readdirSync(path()))
          if (entry !== "set-aside-1") rmSync(path(entry), { recursive: true });
      if (moment === "data set aside half-way") {
        renameSync(path("set-aside-1"), path("setting-aside"));
        renameSync(path("setting-aside/state"), path("state"));
      }
      if (moment === "admission asked") {
        for (const name of ["m1", "m2"]) members.signal(name, "SIGSTOP");
        members.start("m3");
        expect((await operator.until("m3 to ask", admission)).isGranted).toBe(false);
      }
      await cluster.kill(...ALL);
      const askedId = moment.startsWith("admission") ? admission().memberId : undefined;

      for (const name of ALL) start(cluster, name, present);
      await operator.untilConverged(ALL);
      await operator.write("m3");
      const id = await operator.idOf("m3");
      expect(id).not.toBe(formerId);
      if (askedId !== undefined) expect(id).toBe(askedId);
      expect(readdirSync(path("set-aside-1"))).toEqual(expect.arrayContaining(["raft", "state"]));
    });

  whereEtcdIsInstalled("in a folder of etcd", () => {
    /** Runs etcd with users and a key. */
    async function runEtcd({ members, operator }: SecuredMembers, etcd: EtcdMembers): Promise<string> {
      etcd.start(members.initialMembers[0]!);
      await operator.write("m1");
      await operator.enableUsers("m1");
      return (await operator.untilListed("m1")).clusterId;
    }

    build.scenario("this build uses the prepared data", async () => {
      await using cluster = await plan(1);
      await using etcd = new EtcdMembers(cluster.members);
      const { members, operator } = cluster;
      const clusterId = await runEtcd(cluster, etcd);
      expect(await members.takeover("m1", "prepare").ended).toMatchObject({ exitCode: 0 });
      await operator.write("m1");
      await etcd.end("m1", "SIGKILL");

      start(cluster, "m1", present);
      await operator.untilConverged(["m1"]);
      expect((await operator.untilListed("m1")).clusterId).toBe(clusterId);
      expect(members.logOf("m1")).toContain("going on from the prepared data");
      expect(members.logOf("m1")).not.toContain("the prepared data are not used");
    });

    build.scenario("this build goes on after the takeover", async () => {
      await using cluster = await plan(1);
      await using etcd = new EtcdMembers(cluster.members);
      const { members, operator } = cluster;
      const clusterId = await runEtcd(cluster, etcd);
      await etcd.end("m1", "SIGKILL");

      for (const program of [build.program, present, present]) {
        start(cluster, "m1", program);
        await operator.write("m1");
        await operator.untilConverged(["m1"]);
        expect((await operator.untilListed("m1")).clusterId).toBe(clusterId);
        await members.kill("m1");
      }
    });
  });
});

/**
 * Kills `quorate recover` of 10c51d1d after it has written its order. The directory's lock keeps it from
 * going further.
 */
async function leaveOrder(cluster: SecuredMembers, name: string): Promise<void> {
  await using cleanUp = new AsyncDisposableStack();
  const holder = spawn("flock", ["--no-fork", cluster.pathOf(name, "recovery.lock"), "cat"]);
  cleanUp.adopt(holder, killAndWait).stdin.write("cat repeats this once it has the lock\n");
  await once(holder.stdout, "data");
  const words = [release.program, "recover", "--yes", "--data-dir", cluster.pathOf(name)];
  cleanUp.adopt(spawn(nodeExecutable, words, { stdio: "ignore" }), killAndWait);
  await cluster.operator.until("the order", () => existsSync(cluster.pathOf(name, "recovery.json")));
}
