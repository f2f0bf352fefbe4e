import { cpSync, existsSync, readdirSync, renameSync, rmSync, symlinkSync, utimesSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { SecuredMembers, type SecuredOptions } from "../../harness/secured-members";
import { commandsIn, follow, readKeptWrites } from "./advice";

jest.setTimeout(600_000);

const THREE = ["m1", "m2", "m3"];
const TWO_HOURS_MS = 7_200_000;

function walk(
  title: string,
  options: Partial<SecuredOptions>,
  test: (cluster: SecuredMembers) => Promise<void>,
): void {
  it(title, async () => {
    await using cluster = await SecuredMembers.plan({ members: 3, flags: ["--auto-heal"], ...options });
    await cluster.bootstrap();
    await test(cluster);
  });
}

function start({ members }: SecuredMembers, ...names: readonly string[]): void {
  for (const name of names) members.start(name);
}

/** Adds flags to all later starts of a member, and drops those that begin with `without`. */
function replan(
  { members }: SecuredMembers,
  name: string,
  more: readonly string[],
  without = "--initial-cluster",
): void {
  const plan = members.planOf(name);
  const isDropped = (word: string | undefined): boolean => word?.startsWith(without) === true;
  const flags = plan.flags.filter((word, at, all) => !isDropped(word) && !isDropped(all[at - 1]));
  members.replan(name, { ...plan, flags: [...flags, ...more] });
}

function swap(one: string, other: string): void {
  renameSync(one, `${one}.away`);
  renameSync(other, one);
  renameSync(`${one}.away`, other);
}

describe("a copy of a whole cluster", () => {
  walk(
    "is refused; if called moved, it keeps away from its original, both report that, and one command separates them",
    { spare: 3 },
    async (cluster) => {
      const { members, operator } = cluster;
      const copies = ["m4", "m5", "m6"];
      const staging = copies.map((copy, at) => `${THREE[at]}=${members.planOf(copy).peerUrl}`).join();
      await cluster.kill(...THREE);
      for (const [at, copy] of copies.entries()) {
        cpSync(cluster.pathOf(THREE[at]!), cluster.pathOf(copy), { recursive: true });
        replan(cluster, copy, [
          "--name",
          THREE[at]!,
          "--initial-cluster",
          staging,
          "--initial-cluster-token",
          "staging",
        ]);
      }
      members.start("m4", "--broker-wait-ms=1000");
      await cluster.untilLogged("m4", "no leader has confirmed the new address");
      await cluster.kill("m4");

      for (const [at, copy] of copies.entries())
        members.start(copy, "--moved-from", members.planOf(THREE[at]!).peerUrl);
      for (const copy of copies) operator.acceptLossOf([await operator.write(copy)]);
      const [command = ""] = commandsIn(members.logOf("m4"), "--force-new-cluster");
      // The copies get the later term and the later starts, as they would in weeks of use.
      await cluster.kill(...copies);
      start(cluster, ...copies);
      operator.acceptLossOf([await operator.write("m4")]);

      start(cluster, ...THREE);
      await operator.write("m1");
      await operator.untilDoctor("m4", "name the original", ({ problems }) =>
        problems.includes("runs on a copy of the data"),
      );
      await operator.untilDoctor("m1", "name the copy", ({ problems }) =>
        problems.includes("a copy of this cluster's data"),
      );
      await operator.write("m2");
      await operator.untilHealthy(THREE);
      expect(THREE.map((name) => members.logOf(name)).join()).not.toContain("stops voting");

      await cluster.kill(...copies);
      members.start("m4", ...command.replace("NEW-NAME", "staging").split(" "));
      expect((await operator.untilListed("m4")).clusterId).not.toBe((await operator.list("m1")).clusterId);
      await operator.untilDoctor(
        "m1",
        "forget the copy",
        ({ problems }) => !problems.includes("two clusters"),
      );
    },
  );
});

describe("a member that has only moved", () => {
  walk("is refused until the member list has its new address", { spare: 1 }, async (cluster) => {
    const { members, operator } = cluster;
    await cluster.kill("m3");
    renameSync(cluster.pathOf("m3"), cluster.pathOf("m4"));
    replan(cluster, "m4", ["--name", "m3"]);
    await operator.write("m1");
    members.start("m4");
    await cluster.untilLogged("m4", "the member list doesn't have the new address");
    await cluster.kill("m4");

    await follow(operator, "m1", commandsIn(members.logOf("m4"), "etcdctl member update")[0]!);
    members.start("m4");
    await operator.write("m4");
  });

  walk(
    "serves at once with --moved-from, and doctor's advice corrects the list of members",
    { spare: 1 },
    async (cluster) => {
      const { members, operator } = cluster;
      await cluster.kill(...THREE);
      renameSync(cluster.pathOf("m3"), cluster.pathOf("m4"));
      replan(cluster, "m4", ["--name", "m3"]);
      // Nobody calls the new address, so the moved member must find a peer that starts later.
      members.start("m4", "--moved-from", members.planOf("m3").peerUrl);
      await cluster.untilLogged("m4", "member is up");
      members.start("m1");
      await operator.write("m4");
      members.start("m2");
      const { problems } = await operator.untilDoctor("m1", "name the move", (found) =>
        found.problems.includes("If it has moved"),
      );
      await operator.write("m2");
      await follow(operator, "m1", commandsIn(problems, "etcdctl member update")[0]!);
      await operator.untilDoctor(
        "m1",
        "find all in place",
        (found) => found.faultTolerance === 1 && !found.problems.includes("it runs at"),
      );
    },
  );

  walk("is found by its former members after a recovery", { spare: 1 }, async (cluster) => {
    const { members, operator } = cluster;
    await cluster.kill(...THREE);
    renameSync(cluster.pathOf("m3"), cluster.pathOf("m4"));
    replan(cluster, "m4", ["--name", "m3"]);
    expect(await cluster.recover("m4", undefined, "--use=m3")).toMatchObject({ exitCode: 0 });
    members.start("m4", "--moved-from", members.planOf("m3").peerUrl);
    const write = await operator.write("m4");
    start(cluster, "m1", "m2");
    for (const name of ["m1", "m2"]) {
      await operator.untilStored(name, write);
      expect((await operator.untilListed(name)).keys).toContain(write.key);
    }
  });
});

describe("machines that go back to images of different moments", () => {
  walk("go on with the majority that serves, although the last one has a later term", {}, async (cluster) => {
    const { members, operator } = cluster;
    const image = (name: string): string => `${cluster.pathOf(name)}.image`;
    await cluster.kill(...THREE);
    for (const name of ["m1", "m2"]) cpSync(cluster.pathOf(name), image(name), { recursive: true });
    start(cluster, ...THREE);
    for (const name of [...THREE, ...THREE]) await operator.moveLeaderTo(name);
    const writes = [await operator.write("m3"), await operator.write("m3")];
    await members.stop("m3");
    await cluster.kill("m1", "m2");
    for (const name of ["m1", "m2"]) swap(cluster.pathOf(name), image(name));
    operator.acceptLossOf(writes);
    start(cluster, "m1", "m2");
    await operator.write("m1");

    members.start("m3");
    await readKeptWrites(operator, "m1", {
      holder: "m3",
      path: cluster.pathOf("m3", "member", "set-aside-1"),
      writes,
    });
    await operator.untilHealthy(THREE);
    expect(members.logOf("m1") + members.logOf("m2")).not.toContain("stops voting");
  });

  walk("show recover the data of a member that has retired them", {}, async (cluster) => {
    const { members, operator } = cluster;
    const image = `${cluster.pathOf("m3")}.image`;
    await cluster.kill("m3");
    cpSync(cluster.pathOf("m3"), image, { recursive: true });
    members.start("m3");
    await operator.moveLeaderTo("m3");
    await operator.write("m2");
    await cluster.kill("m1", "m3");
    swap(cluster.pathOf("m3"), image);
    members.start("m3");
    // Its broker has restarted, and the first "healing waits" may come before the route to m2.
    await cluster.untilLogged("m3", "healing waits: this member sees no leader. Only m2 can be heard");
    expect((await cluster.recover("m2")).stdout).toMatch(/m3 +revision \d+, .*\(retired, on another/);
    await operator.write("m2");
    members.start("m1");
    await operator.untilHealthy(THREE);
  });
});

describe("former members that have acknowledged writes after a recovery", () => {
  walk(
    "keep them in use, also if they restart before they meet the recovered cluster",
    {},
    async (cluster) => {
      const { operator } = cluster;
      await cluster.kill(...THREE);
      expect(await cluster.recover("m1")).toMatchObject({ exitCode: 0 });
      start(cluster, "m2", "m3");
      const { key } = await operator.write("m2");
      await Promise.all(["m2", "m3"].map((name) => cluster.members.stop(name)));
      start(cluster, "m1");
      await operator.untilListed("m1");

      start(cluster, "m2", "m3");
      await cluster.untilLogged("m1", "the recovery is cancelled");
      await operator.untilConverged(THREE);
      for (const name of THREE) expect((await operator.untilListed(name)).keys).toContain(key);
    },
  );
});

describe("a recovered cluster that is lost", () => {
  walk("comes back from its backup, and not from a disk from before the recovery", {}, async (cluster) => {
    const { members, operator } = cluster;
    const backups = `${cluster.pathOf("m1")}.backups`;
    await cluster.kill(...THREE);
    expect(await cluster.recover("m1")).toMatchObject({ exitCode: 0 });
    members.start("m1");
    await operator.write("m1");
    const quorate = (...words: readonly string[]): Promise<string> =>
      succeed(nodeExecutable, [serviceMain("quorate"), ...words, ...operator.login]);
    await quorate("backup", "now", "--data-dir", cluster.pathOf("m1"), "--target", backups);
    await cluster.kill("m1");
    for (const name of ["m1", "m3"]) await members.wipe(name);

    expect(await quorate("recover", "--data-dir", cluster.pathOf("m2"), "--from", backups, "--yes")).toMatch(
      /The backup becomes the cluster.*May be lost/s,
    );
    members.start("m2");
    await operator.write("m2");
    start(cluster, "m1", "m3");
    await operator.untilHealthy(THREE);
  });

  walk("comes back from data that were set aside, if nobody had fetched its own", {}, async (cluster) => {
    const { members, operator } = cluster;
    // With a write that the new cluster lacks, m2 can't follow with its data.
    await cluster.kill("m1");
    operator.acceptLossOf([await operator.write("m2")]);
    await cluster.kill("m2", "m3");
    expect(await cluster.recover("m1")).toMatchObject({ exitCode: 0 });
    members.start("m1");
    await operator.untilListed("m1");
    members.start("m2");
    await operator.until("m2 to give way", () => existsSync(cluster.pathOf("m2", "former-1/member/raft")));
    await cluster.kill("m1", "m2");
    await members.wipe("m1");
    // Whatever m2 had fetched by then is lost, too.
    for (const name of ["member", "member.json"])
      rmSync(cluster.pathOf("m2", name), { recursive: true, force: true });

    expect(await cluster.recover("m2")).toMatchObject({
      exitCode: 0,
      stdout: expect.stringMatching(/The copy of m2\/former-1 becomes.*all writes since an earlier/s),
    });
    members.start("m2");
    await operator.write("m2");
    start(cluster, "m1", "m3");
    await operator.untilHealthy(THREE);
  });
});

describe("members that a snapshot was restored into while the clock was two hours fast", () => {
  walk("start a second time, with the writes since the restore", {}, async (cluster) => {
    const { members, operator } = cluster;
    const [snapshot, etcdctl] = [`${cluster.pathOf("m1")}.db`, cluster.pathOf("m1", "../etcdctl")];
    symlinkSync(serviceMain("quorate"), etcdctl);
    const endpoints = `--endpoints=https://${cluster.addressOf("m1")}`;
    await succeed(nodeExecutable, [etcdctl, "snapshot", "save", snapshot, endpoints, ...operator.login]);
    await cluster.kill(...THREE);
    const initialMembers = members.plans.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
    const later = new Date(Date.now() + TWO_HOURS_MS);
    for (const { name, peerUrl, dataDir } of members.plans) {
      await members.wipe(name);
      await succeed(nodeExecutable, [
        ...[etcdctl, "snapshot", "restore", snapshot, "--name", name, "--data-dir", dataDir],
        ...["--initial-cluster", initialMembers, "--initial-advertise-peer-urls", peerUrl],
      ]);
      for (const file of readdirSync(dataDir, { recursive: true, encoding: "utf8" }))
        utimesSync(join(dataDir, file), later, later);
    }
    start(cluster, ...THREE);
    await operator.write("m1");

    await cluster.kill(...THREE);
    start(cluster, ...THREE);
    await operator.untilHealthy(THREE);
  });
});

describe("a forced member beside a majority of five", () => {
  walk("is not ready, and neither is a member that has joined it", { members: 5 }, async (cluster) => {
    const { members, operator, names } = cluster;
    await cluster.kill(...names);
    // Its flags name none of the former members.
    replan(cluster, "m1", []);
    members.start("m1", "--force-new-cluster");
    await operator.write("m1");
    await members.wipe("m2");
    replan(cluster, "m2", ["--join", members.planOf("m1").peerUrl]);
    members.start("m2");
    await operator.untilConverged(["m1", "m2"]);

    start(cluster, "m3", "m4");
    await cluster.untilLogged("m1", "TWO CLUSTERS");
    expect([await operator.isReady("m1"), await operator.isReady("m2")]).toEqual([true, true]);
    start(cluster, "m5");
    await operator.write("m5");
    for (const name of names)
      await operator.until(`${name} to be not ready`, async () => !(await operator.isReady(name)));
  });
});

describe("two members that get each other's volumes", () => {
  walk("serve, heal a lost one, and are named by doctor until they swap again", {}, async (cluster) => {
    const { members, operator } = cluster;
    const swapVolumes = async (): Promise<void> => {
      await cluster.kill("m1", "m2");
      swap(cluster.pathOf("m1"), cluster.pathOf("m2"));
      start(cluster, "m1", "m2");
      await operator.untilConverged(THREE);
    };
    const isNamed = ({ problems }: { problems: string }): boolean =>
      problems.includes("each other's data directories");
    await swapVolumes();
    await operator.untilDoctor("m3", "name the swap", isNamed);
    await cluster.kill("m1");
    await members.wipe("m1");
    members.start("m1");
    await operator.untilConverged(THREE);

    await swapVolumes();
    expect(isNamed(await operator.untilHealthy(THREE))).toBe(false);
  });
});
