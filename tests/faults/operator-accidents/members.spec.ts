import { cpSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";

import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { succeed } from "../../harness/child-process";
import {
  checkTwoClusters,
  cutOffOneMember,
  healRolledBackDisk,
  keepWritesOfOnlyHolder,
  loseMemberDuringHealing,
  rollBackPastStart,
  wipe,
  writeSome,
} from "./accidents";
import { commandsIn, follow, readKeptWrites } from "./advice";
import { MemberSite, type MemberSiteOptions } from "./member-site";

jest.setTimeout(600_000);

const HEALING = ["--auto-heal"];
/** The exit code of a member that has fenced itself. */
const FENCED = 74;
const ALREADY_RUNNING = 75;

function walk(title: string, plan: MemberSiteOptions, test: (site: MemberSite) => Promise<void>): void {
  it(title, async () => {
    await using site = await MemberSite.plan(plan);
    await site.cluster.bootstrap();
    await test(site);
  });
}

/** Starts a member with --join in place of its initial cluster, from now on. */
function startJoining({ members }: MemberSite, name: string, through: string): void {
  const plan = members.planOf(name);
  const isInitial = (word: string | undefined): boolean => word?.startsWith("--initial-cluster") === true;
  const flags = plan.flags.filter((word, at, all) => !isInitial(word) && !isInitial(all[at - 1]));
  members.replan(name, { ...plan, flags: [...flags, "--join", members.planOf(through).peerUrl] });
  members.start(name);
}

/** Lets m2 and m3 join the only initial member. */
async function grow(site: MemberSite): Promise<void> {
  for (const name of ["m2", "m3"]) startJoining(site, name, "m1");
  await site.operator.untilConverged(site.names);
}

describe("the only initial member of a grown cluster", () => {
  walk(
    "starts without its volume: both clusters report each other, and no gateway mixes them",
    { initialMembers: 1, flags: HEALING },
    async (site) => {
      const { operator, names } = site;
      await grow(site);
      const ofGrown = await operator.write("m1");
      await site.kill(...names);
      renameSync(site.diskOf("m1"), `${site.diskOf("m1")}.unmounted`);
      site.start("m1");
      const ofEmpty = await operator.write("m1");
      site.start("m2", "m3");
      await checkTwoClusters(site, { ofGrown, ofEmpty });

      await site.stop("m1");
      renameSync(site.diskOf("m1"), `${site.diskOf("m1")}.moved`);
      operator.acceptLossOf([ofEmpty]);
      startJoining(site, "m1", "m2");
      await operator.untilHealthy(names);
    },
  );

  walk(
    "is reinstalled after a recovery on another member: it joins, and founds nothing",
    { initialMembers: 1, flags: HEALING },
    async (site) => {
      const { cluster, operator, names } = site;
      await grow(site);
      await site.kill(...names);
      for (const name of ["m1", "m3"]) wipe(site, name);
      expect(await cluster.recover("m2")).toMatchObject({ exitCode: 0 });
      site.start("m2");
      await operator.write("m2");
      const { clusterId } = await operator.untilListed("m2");

      site.start("m1");
      expect((await operator.untilListed("m1")).clusterId).toBe(clusterId);
      site.start("m3");
      await operator.untilHealthy(names);
    },
  );
});

describe("a copy of a running member", () => {
  walk("doesn't start at another address", { initialMembers: 2 }, async (site) => {
    const { members, operator } = site;
    site.signal("m2", "SIGSTOP");
    cpSync(site.diskOf("m2"), site.diskOf("m3"), { recursive: true });
    site.signal("m2", "SIGCONT");
    members.start("m3", "--name", "m2");
    await operator.until("the copy to end", () => members.hasEnded("m3"));
    expect(await members.ended("m3")).toBe(ALREADY_RUNNING);
    expect(site.logOf("m3")).toContain(`Member m2 is already running at ${members.planOf("m2").peerUrl}`);
    await operator.write("m2");
  });
});

describe("members with --auto-heal", () => {
  walk(
    "report a member that is forced beside their majority, as it reports them",
    { flags: HEALING },
    async (site) => {
      const { members, operator, names } = site;
      await site.stop("m1");
      const ofGrown = await operator.write("m2");
      members.start("m1", "--force-new-cluster");
      const ofEmpty = await operator.write("m1");
      await checkTwoClusters(site, { ofGrown, ofEmpty });

      await site.stop("m1");
      wipe(site, "m1");
      operator.acceptLossOf([ofEmpty]);
      startJoining(site, "m1", "m2");
      await operator.untilHealthy(names);
    },
  );

  walk("replace a member whose disk went back", { flags: HEALING }, healRolledBackDisk);

  walk("keep the writes that only one of them has, and tell how to read them", { flags: HEALING }, (site) =>
    keepWritesOfOnlyHolder(site, site.cluster.pathOf("m1", "member", "set-aside-1")),
  );

  walk("are recovered when a second one dies during a healing", { flags: HEALING }, async (site) => {
    await loseMemberDuringHealing(site);
    expect(await site.cluster.recover("m1")).toMatchObject({ exitCode: 0, stderr: "" });
    await site.operator.write("m1");
    site.start("m2");
    await site.operator.untilHealthy(site.names);
  });
});

describe("members without --auto-heal", () => {
  walk(
    "don't count a member that is cut off, and that member doesn't speak for the cluster",
    { hasLinks: true },
    cutOffOneMember,
  );

  walk("fence a member whose disk went back, and its advice replaces it", {}, async (site) => {
    const { members, operator, names } = site;
    const formerId = await rollBackPastStart(site);
    await operator.until("m3 to end", () => members.hasEnded("m3"));
    expect(await members.ended("m3")).toBe(FENCED);
    await operator.untilDoctor("m1", "count no reserve", ({ faultTolerance: reserve }) => reserve === 0);

    const advice = site.logOf("m3");
    const [remove = "", add = "", promote = ""] = commandsIn(advice, "etcdctl member ");
    expect(remove).toBe(`etcdctl member remove ${formerId}`);
    for (const command of [remove, add]) await follow(operator, "m1", command);
    expect(advice).toContain("with an empty directory and --initial-cluster-state existing");
    wipe(site, "m3");
    members.start("m3", "--initial-cluster-state", "existing");
    await follow(operator, "m1", `${promote} ${await operator.idOf("m3")}`);
    await operator.untilHealthy(names);
  });

  walk(
    "are recovered from the copy with the newest term, not from the longer log of a former leader",
    { flags: ["--election-timeout=1500", "--write-batches-in-flight=64"] },
    async (site) => {
      const { cluster, operator, names } = site;
      await operator.moveLeaderTo("m1");
      for (const name of ["m2", "m3"]) site.signal(name, "SIGSTOP");
      // Puts that arrive together share a log entry, so a call that needs no majority goes between them.
      for (let at = 0; at < 30; at += 1) {
        operator
          .client("m1")
          .put({ key: Buffer.from(`unacknowledged/${at}`) })
          .catch(() => undefined);
        await operator.client("m1").status();
      }
      await site.kill("m2", "m3");
      await site.stop("m1");
      site.start("m2", "m3");
      await operator.write("m2");
      await site.kill("m3");
      await operator.until("m2 to lose its leader", async () => !(await operator.isReady("m2")));

      const refused = await cluster.recover("m1");
      const lastEntry = (name: string): number =>
        Number(new RegExp(`${name} +revision \\d+, log entry (\\d+)`).exec(refused.stdout)?.[1]);
      expect(lastEntry("m1")).toBeGreaterThan(lastEntry("m2"));
      expect(refused).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("The copy of m2 is not here"),
      });
      expect(await cluster.recover("m2")).toMatchObject({ exitCode: 0 });
      site.start("m1", "m3");
      await operator.untilHealthy(names);
    },
  );

  walk(
    "report the writes that a recovery has left behind, and admit a reinstalled machine",
    {},
    async (site) => {
      const { cluster, operator, names } = site;
      await operator.moveLeaderTo("m2");
      await site.stop("m1");
      const writes = await writeSome(site, "m2");
      await site.kill("m3");
      await site.stop("m2");
      wipe(site, "m3");
      expect(await cluster.recover("m1")).toMatchObject({
        exitCode: 0,
        stdout: expect.stringContaining("May be lost"),
      });
      operator.acceptLossOf(writes);
      site.start("m1");
      await operator.write("m1");

      site.start("m2", "m3");
      await operator.untilConverged(names);
      await readKeptWrites(operator, "m1", {
        holder: "m2",
        path: cluster.pathOf("m2", "former-1", "member"),
        writes,
        isGivenUp: true,
      });
      await operator.untilHealthy(names);
    },
  );
});

whereEtcdIsInstalled("members that were recovered, and later restored from a snapshot of etcd", () => {
  walk("keep their data over a restart", {}, async (site) => {
    const { cluster, members, operator, names } = site;
    const snapshot = `${site.diskOf("m1")}.db`;
    const etcdctl = (...words: readonly string[]): Promise<string> =>
      succeed("env", ["ETCDCTL_API=3", "etcdctl", ...words]);
    /** etcd's restore gives the same cluster id each time. */
    const restore = async (): Promise<void> => {
      const initialMembers = members.plans.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
      for (const { name, peerUrl, dataDir } of members.plans) {
        const restored = `${dataDir}.restored`;
        await etcdctl(
          ...["snapshot", "restore", snapshot, "--name", name, "--data-dir", restored],
          ...[
            "--initial-cluster",
            initialMembers,
            "--initial-cluster-token",
            members.name,
            "--initial-advertise-peer-urls",
            peerUrl,
          ],
        );
        mkdirSync(dataDir, { recursive: true });
        rmSync(join(dataDir, "member"), { recursive: true, force: true });
        renameSync(join(restored, "member"), join(dataDir, "member"));
        rmSync(restored, { recursive: true });
      }
      site.start(...names);
      await operator.untilConverged(names);
    };
    const setAside = (): string[][] =>
      names.map((name) => readdirSync(site.diskOf(name)).filter((entry) => entry.startsWith("former-")));
    await etcdctl(
      "snapshot",
      "save",
      snapshot,
      `--endpoints=https://${cluster.addressOf("m1")}`,
      ...operator.login,
    );
    await site.kill(...names);
    for (const name of names) wipe(site, name);
    await restore();
    await site.kill(...names);
    expect(await cluster.recover("m1")).toMatchObject({ exitCode: 0 });
    await restore();
    await operator.write("m1");
    const before = setAside();

    await site.kill("m2", "m3");
    site.start("m2", "m3");
    await operator.untilHealthy(names);
    expect(setAside()).toEqual(before);
  });
});
