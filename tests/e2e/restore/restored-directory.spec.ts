import { cpSync, symlinkSync, utimesSync } from "node:fs";
import { join } from "node:path";

import { run, succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WITHIN = { withinMs: 60_000 };
const TWO_HOURS_MS = 7_200_000;

describe("a directory that a snapshot was restored into", () => {
  it("answers probes during its first start, starts again whatever its times are, and refuses its old database", async () => {
    await using cluster = await MemberCluster.plan({ members: 2 });
    const { address, dataDir } = cluster.planOf("m1");
    const [snapshot, database] = [`${dataDir}.db`, join(dataDir, "member/snap/db")];
    const link = join(dataDir, "../etcdctl");
    symlinkSync(serviceMain("quorate"), link);
    const etcdctl = (...words: readonly string[]): Promise<string> =>
      succeed(nodeExecutable, [link, ...words]);
    const initialMembers = cluster.plans.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
    const restore = (name: string, into: string): Promise<string> =>
      etcdctl(
        ...[
          "snapshot",
          "restore",
          snapshot,
          "--name",
          name,
          "--data-dir",
          into,
          "--initial-cluster",
          initialMembers,
        ],
        ...["--initial-advertise-peer-urls", cluster.planOf(name).peerUrl],
      );
    cluster.startInitialMembers();
    await cluster.leader();
    await etcdctl("snapshot", "save", snapshot, "--endpoints", address);
    for (const { name, dataDir: directory } of cluster.plans) {
      await cluster.kill(name);
      await cluster.wipe(name);
      await restore(name, directory);
    }
    const later = new Date(Date.now() + TWO_HOURS_MS);
    utimesSync(database, later, later);

    const probes = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const statusOf = async (path: string): Promise<number> => (await fetch(`${probes}${path}`)).status;
    cluster.start("m1", "--listen-metrics-urls", probes);
    await eventually("the liveness probe", WITHIN, async () => (await statusOf("/livez")) === 200);
    expect(await statusOf("/readyz")).toBe(503);
    cluster.start("m2");
    await eventually("the readiness probe", WITHIN, async () => (await statusOf("/readyz")) === 200);
    await etcdctl("put", "since", "the restore", "--endpoints", address);

    await cluster.stop("m1");
    cluster.start("m1");
    await cluster.leader();
    expect(await etcdctl("get", "since", "--endpoints", address)).toContain("the restore");

    await cluster.stop("m1");
    cpSync(database, `${dataDir}.copy`);
    const words = [
      "snapshot",
      "restore",
      `${dataDir}.copy`,
      "--skip-hash-check",
      "--data-dir",
      `${dataDir}.stale`,
    ];
    expect(await run(nodeExecutable, [link, ...words], { timeoutMs: 60_000 })).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("is out of date") as string,
    });

    await restore("m1", `${dataDir}.again`);
    cpSync(join(`${dataDir}.again`, "member"), join(dataDir, "member"), { recursive: true });
    cluster.start("m1");
    await cluster.ended("m1");
    expect(cluster.logOf("m1")).toContain("Files were written into");
  }, 240_000);

  it("refuses members with another snapshot, and gives its data to empty ones", async () => {
    await using cluster = await MemberCluster.plan({ members: 3 });
    const { address, dataDir } = cluster.planOf("m1");
    const link = join(dataDir, "../etcdctl");
    symlinkSync(serviceMain("quorate"), link);
    const etcdctl = (...words: readonly string[]): Promise<string> =>
      succeed(nodeExecutable, [link, ...words]);
    const initialMembers = cluster.plans.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
    const empty = async (name: string): Promise<void> => {
      await cluster.kill(name);
      await cluster.wipe(name);
    };
    const restore = async (name: string, snapshot: string): Promise<void> => {
      const plan = cluster.planOf(name);
      await empty(name);
      await etcdctl(
        ...["snapshot", "restore", `${dataDir}.${snapshot}`, "--name", name, "--data-dir", plan.dataDir],
        ...["--initial-cluster", initialMembers, "--initial-advertise-peer-urls", plan.peerUrl],
        ...["--initial-cluster-token", "stacked"],
      );
    };
    const logs = (name: string, text: RegExp) =>
      eventually(`${name} logs ${text}`, WITHIN, () => {
        expect(cluster.logOf(name)).toMatch(text);
        return true;
      });
    const serves = async (value: string): Promise<void> => {
      for (const plan of cluster.plans)
        await eventually(`a read at ${plan.name}`, WITHIN, async () =>
          (await etcdctl("get", "key", "--endpoints", plan.address)).includes(value),
        );
    };
    cluster.startInitialMembers();
    await cluster.leader();
    for (const value of ["older", "newer"]) {
      await etcdctl("put", "key", value, "--endpoints", address);
      await etcdctl("snapshot", "save", `${dataDir}.${value}`, "--endpoints", address);
    }

    await empty("m3");
    await restore("m1", "older");
    await restore("m2", "newer");
    for (const name of ["m1", "m2"]) cluster.start(name);
    await logs("m1", /different snapshots.* has revision 2.* Decide which state/);
    await empty("m2");
    for (const name of ["m2", "m3"]) cluster.start(name);
    await serves("older");

    for (const name of ["m1", "m2"]) await restore(name, "older");
    await restore("m3", "newer");
    for (const name of ["m1", "m2"]) cluster.start(name);
    for (const name of ["m1", "m2"]) await logs(name, /took over the data/);
    cluster.start("m3");
    expect(await cluster.ended("m3")).toBe(73);
    await logs("m3", /restored from another snapshot.*Decide which state/);
    for (const name of ["m1", "m2"]) await empty(name);
    for (const name of ["m1", "m2", "m3"]) cluster.start(name);
    await serves("newer");
  }, 240_000);
});
