import { rmSync } from "node:fs";
import { dirname, join } from "node:path";

import { QuorateClient } from "@quorate/client";

import { WriteLoad } from "../../e2e/support/write-load";
import { etcdMethods, EtcdClient } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { settledMemberStates } from "../../harness/member-states";
import { OtherBuild } from "../../harness/other-build";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { SecuredMembers } from "../../harness/secured-members";
import { start, type ReleasedBuild } from "./released-build";
import { run, succeed } from "../../harness/child-process";
import { diskFaultsEnvironment, stallSyncs } from "../../harness/disk-faults";
import { MemberCluster } from "../../harness/member-cluster";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { untilWritable } from "../../harness/until-writable";
import { addUsers, observe, playScene } from "./data-scenario";

const ALL = ["m1", "m2", "m3"];
const WITHIN_MS = 60_000;
const present = serviceMain("quorate");

/**
 * Restarts a member with this build, under writes through another one. Checks that none is lost.
 *
 * @param meanwhile Runs before they stop.
 */
async function upgrade(
  cluster: SecuredMembers,
  name: string,
  meanwhile: () => Promise<unknown>,
  ...flags: readonly string[]
): Promise<void> {
  const { members, operator } = cluster;
  const prefix = `${(await operator.write(name)).revision}/`;
  const load = new WriteLoad(
    { prefix, writers: 2, pace: "calm" },
    operator.client(name === "m1" ? "m2" : "m1"),
  );
  try {
    await load.untilAcknowledged(10, WITHIN_MS);
    await members.stop(name);
    start(cluster, name, present, ...flags);
    await meanwhile();
    await operator.write(name);
    await load.untilAcknowledged(10, WITHIN_MS);
  } finally {
    await load.stop();
  }
  expect(await load.violations(operator.client(name))).toEqual([]);
}

async function expectEqualHashes({ operator }: SecuredMembers, names: readonly string[]): Promise<void> {
  const written = await operator.write(names[0]!);
  const hashes = new Set<number>();
  for (const name of names) {
    await operator.untilStored(name, written);
    hashes.add((await operator.client(name).call(etcdMethods.hashKv, { revision: written.revision })).hash);
  }
  expect(hashes.size).toBe(1);
}

async function versionAt({ operator }: SecuredMembers, name: string): Promise<string | undefined> {
  return (await operator.client(name).status()).storageVersion.split("+quorate.")[1];
}

/** Declares the upgrades of both topologies. */
export function declareRollingUpgrades(release: ReleasedBuild): void {
  release.scenario("is upgraded one member at a time, and heals a wiped member of either build", async () => {
    const flags = ["--auto-heal", "--direct-connections", "auto"];
    await using cluster = await SecuredMembers.plan({ members: 3, flags, program: release.program });
    const { members, operator } = cluster;
    await cluster.bootstrap();
    const ids = (): Promise<string[]> => Promise.all(ALL.map((name) => operator.idOf(name)));
    const replace = async (name: string): Promise<void> => {
      const before = await ids();
      await upgrade(cluster, name, async () => {
        await operator.untilConverged(ALL);
        await operator.moveLeaderTo(name);
      });
      expect([await ids(), await versionAt(cluster, name)]).toEqual([before, "12"]);
      await expectEqualHashes(cluster, ALL);
    };
    const heal = async (name: string, leader: string): Promise<void> => {
      const before = await operator.idOf(name);
      await operator.moveLeaderTo(leader);
      await members.kill(name);
      await members.wipe(name);
      members.start(name);
      await operator.untilConverged(ALL);
      expect(await operator.idOf(name)).not.toBe(before);
    };

    await replace("m1");
    await heal("m1", "m3");
    await replace("m2");
    await heal("m3", "m2");
    await replace("m3");
    await operator.untilHealthy(ALL);
  });

  release.scenario("is upgraded at cluster version 1, with one initial member down", async () => {
    await using cluster = await SecuredMembers.plan({ members: 3, program: release.program });
    const { members, operator } = cluster;
    // m3 agrees to begin the cluster, but never gets its log. So the leader waits for it with the first
    // raise.
    const { flags, dataDir } = members.planOf("m3");
    stallSyncs(dataDir, { part: "member/raft" });
    members.replan("m3", { flags, environment: diskFaultsEnvironment(dirname(dataDir)) });
    // With this timeout m2 stays the leader while m1 restarts, so m1 applies the entries of version 1.
    // Without a leader, m1 would campaign at its start.
    const longTimeout = "--election-timeout=20000";
    const usualPlan = members.planOf("m2");
    members.replan("m2", { ...usualPlan, flags: [...usualPlan.flags, longTimeout] });
    members.startInitialMembers();
    for (const name of ["m1", "m2"]) await operator.write(name);
    await members.kill("m3");
    await operator.moveLeaderTo("m2");
    members.replan("m2", usualPlan);

    await upgrade(cluster, "m1", () => operator.write("m2"), longTimeout);
    for (const letter of "ab")
      await operator.client("m1").put({ key: Buffer.from("large"), value: Buffer.from(letter.repeat(5000)) });
    expect(await versionAt(cluster, "m1")).toBe("1");
    await expectEqualHashes(cluster, ["m1", "m2"]);

    await members.stop("m1");
    members.start("m1");
    await upgrade(cluster, "m2", () => operator.write("m1"));
    expect(await versionAt(cluster, "m2")).toBe("12");
    await operator.enableUsers("m1");
    members.replan("m3", { flags, environment: undefined });
    start(cluster, "m3", present);
    await operator.untilHealthy(ALL);
    await expectEqualHashes(cluster, ALL);
  });

  release.scenario("refuses the upgraded data and its backups, and goes on from a snapshot", async () => {
    await using members = await MemberCluster.plan({ members: 1, program: release.program });
    await using directory = await temporaryDirectory("backups");
    const target = join(directory.path, "backups");
    const snapshot = join(directory.path, "snapshot.db");
    const { address, dataDir, peerUrl } = members.planOf("m1");
    using cleanUp = new DisposableStack();
    const client = cleanUp.adopt(new EtcdClient({ address }), (one) => one.close());
    const runWith = async (program: string): Promise<void> => {
      members.install("m1", program);
      members.start("m1");
      await untilWritable(address, WITHIN_MS);
    };
    const toolOf = (program: string, name: string): string => join(dirname(program), `../bin/${name}.js`);
    const backUp = (program: string): Promise<unknown> =>
      succeed(nodeExecutable, [program, "backup", "now", "--target", target, "--data-dir", dataDir]);
    await runWith(release.program);
    await backUp(release.program);
    await members.stop("m1");
    await runWith(present);
    await addUsers(address);
    await playScene(client);
    const expected = await observe(client, address);
    await backUp(present);
    await succeed(nodeExecutable, [present, "backup", "verify", "--all", "--from", target]);
    const listed = await run(nodeExecutable, [release.program, "backup", "list", "--from", target], {
      timeoutMs: WITHIN_MS,
    });
    expect(listed.stderr).toContain("it has format 4");
    await succeed(nodeExecutable, [
      toolOf(present, "etcdctl"),
      "--endpoints",
      address,
      "snapshot",
      "save",
      snapshot,
    ]);
    await members.stop("m1");

    members.install("m1", release.program);
    members.start("m1");
    expect(await members.ended("m1")).toBe(78);
    await members.wipe("m1");
    await succeed(nodeExecutable, [
      ...[
        toolOf(release.program, "etcdutl"),
        "snapshot",
        "restore",
        snapshot,
        "--data-dir",
        dataDir,
        "--name",
        "m1",
      ],
      ...["--initial-cluster", `m1=${peerUrl}`, "--initial-advertise-peer-urls", peerUrl],
    ]);
    await runWith(release.program);
    expect({ ...(await observe(client, address, expected)), members: expected.members }).toEqual(expected);
  });

  release.scenario("is upgraded one service at a time, with separate services", async () => {
    // The supervisor reads the members' records, so it must be of this build. The release begins the cluster
    // anew under it.
    await using cluster = await QuorateCluster.start({ members: 3 });
    await using released = new OtherBuild(release.workspace, cluster);
    const order = [...cluster.members, "fanout1", "gateway1"];
    for (const name of order) await cluster.control("kill", name);
    for (const name of cluster.members) rmSync(join(cluster.dataDir, name), { recursive: true });
    for (const name of order) released.start(name);
    await cluster.untilWritable(WITHIN_MS);
    using cleanUp = new DisposableStack();
    const client = cleanUp.adopt(new EtcdClient({ address: cluster.address() }), (one) => one.close());
    const load = new WriteLoad({ prefix: "load/", writers: 2, pace: "calm" }, client);
    await using application = await QuorateClient.connect({
      servers: cluster.brokerUrl,
      cluster: cluster.name,
    });
    const queue = application.queue("mails");
    const serves = async (): Promise<void> => {
      await load.untilAcknowledged(10, WITHIN_MS);
      await queue.add("mail");
      await (await queue.take({ timeoutMs: WITHIN_MS })).finish();
      const watch = cleanUp.adopt(new EtcdWatch(cluster.address()), (one) => one.close());
      watch.create({ key: Buffer.from("load/"), rangeEnd: Buffer.from("load0") });
      await eventually("an event", { withinMs: WITHIN_MS }, () => watch.events.length > 0);
      watch.close();
      const states = await settledMemberStates(cluster, WITHIN_MS);
      expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
    };
    try {
      await serves();
      for (const name of order) {
        await released.end(name, "SIGKILL");
        await cluster.control("start", name);
        await serves();
      }
    } finally {
      await load.stop();
    }
    expect(await load.violations()).toEqual([]);
  });
}
