// Goal: accidents around a witness lose no acknowledged write, cause no split brain, and are reported.
// Method: real processes with TLS and users, and a witness in a directory.
import { mkdirSync, readdirSync, renameSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { SecuredMembers, type SecuredOptions } from "../../harness/secured-members";
import { TcpLink } from "../../harness/tcp-link";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { startTwoSites, succeed, untilLeaderMissed } from "../../harness/two-sites";
import {
  BOTH_MEMBERS,
  isOpen,
  notesOf,
  untilNoted,
  untilOneObject,
  untilProtected,
} from "../../harness/witnessed-pair";
import { snapshotDisk } from "./accidents";

jest.setTimeout(600_000);

/** The members listen at 127.0.0.1, and tell each other this address, where the links are. */
const LINK_HOST = "127.0.0.2";

/** The election timeout is long, so that a busy machine causes no claim that a test doesn't expect. */
function plan(store: string, options: Omit<SecuredOptions, "members"> = {}): Promise<SecuredMembers> {
  const flags = [`--witness=file://${store}`, "--election-timeout=2000", ...(options.flags ?? [])];
  return SecuredMembers.plan({ ...options, members: 2, flags });
}

/**
 * Waits until m1 leads, and either member may be lost.
 *
 * @returns The path of the object.
 */
async function settle(cluster: SecuredMembers, store: string): Promise<string> {
  await untilProtected(cluster);
  await cluster.operator.moveLeaderTo("m1");
  return join(store, await untilOneObject(cluster, store));
}

describe("two members with a witness", () => {
  it("lose no write when an old image of one disk boots first", async () => {
    await using store = await temporaryDirectory("witness");
    await using cluster = await plan(store.path, { flags: ["--auto-heal"] });
    const { members, operator } = cluster;
    await cluster.bootstrap();
    const object = await settle(cluster, store.path);
    members.signal("m2", "SIGSTOP");
    const rollBack = snapshotDisk({ diskOf: (name) => cluster.pathOf(name) }, "m2");
    members.signal("m2", "SIGCONT");
    await operator.write("m1");
    await untilNoted(cluster, store.path);
    await cluster.kill(...BOTH_MEMBERS);
    rollBack();

    members.start("m2");
    await cluster.untilLogged("m2", "lacks an entry that the witness calls committed");
    const diagnosis = await operator.untilDoctor("m2", "say why m2 waits", ({ problems }) =>
      problems.includes("the cluster has committed writes that m2 lacks"),
    );
    expect(diagnosis).toMatchObject({ exitCode: 1, problems: expect.stringContaining("older image") });
    // This command waits for a note of m1, which takes longer than m2 would need for a claim.
    const { stdout } = await cluster.recover("m2", undefined, "--dry-run");
    expect(stdout).toMatch(/LOST: every write after revision \d+\..* its disk has gone back in time/);
    expect(isOpen(object)).toBe(true);
    expect(await operator.isReady("m2")).toBe(false);

    members.start("m1");
    await untilProtected(cluster);
  });

  it("leave the witness to either after a common stop, and tell recover when a stop has lost nothing", async () => {
    await using store = await temporaryDirectory("witness");
    await using cluster = await plan(store.path);
    const { members, operator } = cluster;
    await cluster.bootstrap();
    for (const [booting, late] of [BOTH_MEMBERS, BOTH_MEMBERS.toReversed()]) {
      const object = await settle(cluster, store.path);
      await operator.untilStored("m2", await operator.write("m1"));
      expect(await Promise.all(BOTH_MEMBERS.map((name) => members.stop(name)))).toEqual([
        "SIGTERM",
        "SIGTERM",
      ]);
      expect(isOpen(object)).toBe(true);
      expect(notesOf(object)).toMatchObject([{ isStopped: true }, { isStopped: true }]);
      members.start(booting!);
      await operator.write(booting!);
      members.start(late!);
    }

    await settle(cluster, store.path);
    await operator.untilStored("m2", await operator.write("m1"));
    await cluster.kill("m2");
    await cluster.untilLogged("m1", "have claimed the witness");
    await operator.untilListed("m1");
    expect(await members.stop("m1")).toBe("SIGTERM");
    const recovery = await cluster.recover("m2");
    expect(recovery).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining("No acknowledged write is missing: m1 stopped in order"),
    });
    for (const name of BOTH_MEMBERS) members.start(name);
    await operator.untilConverged(BOTH_MEMBERS);
    expect(recovery.stdout).not.toMatch(/LOST|May be lost/);
  });

  it("refuse a recovery at the waiting side of a partition, whether the other side writes or is idle", async () => {
    await using stack = new AsyncDisposableStack();
    const store = stack.use(await temporaryDirectory("witness"));
    const links: TcpLink[] = [];
    const open = async (port: number): Promise<void> =>
      void links.push(stack.use(await TcpLink.open(port, { host: LINK_HOST, port })));
    const cluster = stack.use(await plan(store.path, { advertised: { host: LINK_HOST, open } }));
    const { members, operator } = cluster;
    // `recover` also asks at the client addresses, so the partition must cover those.
    for (const { name, address, flags, environment } of members.plans) {
      const port = Number(address.split(":")[1]);
      await open(port);
      const advertise = `--advertise-client-urls=https://${LINK_HOST}:${port}`;
      members.replan(name, { environment, flags: [...flags, advertise] });
    }
    await cluster.bootstrap();
    const object = await settle(cluster, store.path);
    const expectRefusal = async (): Promise<void> => {
      expect(await cluster.recover("m2")).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("The cluster lives (m1 has just written to the witness)"),
      });
      expect(readdirSync(store.path).map((name) => join(store.path, name))).toEqual([object]);
      expect(await operator.isReady("m2")).toBe(false);
    };

    // A link that is only cut still accepts connections, from which `recover` concludes that m1 runs.
    const ports = links.map(({ port }) => port);
    for (const link of links) await link[Symbol.asyncDispose]();
    await operator.write("m1");
    await operator.until("m2 to be not ready", async () => !(await operator.isReady("m2")));
    let isBusy = true;
    const keepWriting = async (): Promise<void> => {
      while (isBusy) await operator.write("m1");
    };
    await Promise.all([keepWriting(), expectRefusal().finally(() => (isBusy = false))]);

    // Once a note has the last write, further notes are only signs of life.
    const { raftIndex } = await operator.client("m1").status();
    await operator.until("m1 to note its last write", () =>
      notesOf(object).some(({ committed }) => committed.index >= Number(raftIndex)),
    );
    await expectRefusal();

    for (const port of ports) await open(port);
    await untilProtected(cluster);
  });

  it("refuse a failover at a standby behind a partition, until they have stopped", async () => {
    await using stack = new AsyncDisposableStack();
    const store = stack.use(await temporaryDirectory("witness"));
    const links: TcpLink[] = [];
    const open = async (port: number): Promise<void> =>
      void links.push(stack.use(await TcpLink.open(port, { host: LINK_HOST, port })));
    const cluster = stack.use(await plan(store.path, { spare: 1, advertised: { host: LINK_HOST, open } }));
    const { operator } = cluster;
    await startTwoSites(cluster, ["m3"]);
    await untilOneObject(cluster, store.path);
    const before = await operator.write("m1");
    await operator.untilStored("m3", before);
    /** Tries a failover, and returns the seconds that its refusal says to wait. */
    const secondsToWait = async (): Promise<number> => {
      const { exitCode, stderr } = await operator.quorate("m3", "site", "failover", "--yes");
      expect(exitCode).toBe(1);
      return Number(/Try again in (\d+) s/.exec(stderr)?.[1]);
    };

    for (const link of links) await link[Symbol.asyncDispose]();
    const waits = [Infinity];
    await operator.until(
      "a new note to lengthen the wait",
      async () => {
        waits.unshift(await secondsToWait());
        return waits[0]! > waits[1]!;
      },
      2000,
    );

    for (const name of BOTH_MEMBERS) await cluster.kill(name);
    expect(await secondsToWait()).toBeGreaterThan(20);
    expect(await operator.quorate("m3", "witness")).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("No voter answers"),
    });
    await untilLeaderMissed(operator, "m3");
    expect(await succeed(operator, "m3", "site", "failover", "--yes")).not.toContain("can't be read");
    expect((await operator.write("m3")).revision).toBeGreaterThan(before.revision);
  });

  it("keep the witness on its share while the leader has not mounted it, and report that", async () => {
    await using directory = await temporaryDirectory("witness");
    const pathOf = (...parts: readonly string[]): string => join(directory.path, ...parts);
    // One address names another place for each member: a link in its working directory, which stands for the
    // mount.
    await using cluster = await plan("/proc/self/cwd/mount");
    const { members, operator } = cluster;
    const [share, mount, ownDisk] = [pathOf("share"), pathOf("m1", "mount"), pathOf("own-disk")];
    for (const path of [share, ownDisk, ...BOTH_MEMBERS.map((name) => pathOf(name))]) mkdirSync(path);
    for (const name of BOTH_MEMBERS) {
      symlinkSync(share, pathOf(name, "mount"));
      members.runIn(name, pathOf(name));
    }
    const mountAtLeader = (target: string): void => {
      symlinkSync(target, `${mount}.new`);
      renameSync(`${mount}.new`, mount);
    };
    const untilReported = async (available: 0 | 1): Promise<void> => {
      for (const name of BOTH_MEMBERS)
        await operator.until(`${name} to report the witness's availability as ${available}`, async () => {
          const health = await operator.httpGet(name, "/health");
          expect(health).toContain('"health":"true"');
          expect(health).toMatch(available ? /"reason":""/ : /NO RESERVE: the witness can't be used/);
          expect(await operator.httpGet(name, "/metrics")).toContain(
            `\nquorate_witness_available ${available}\n`,
          );
          return true;
        });
    };
    await cluster.bootstrap();
    const object = await settle(cluster, share);

    mountAtLeader(ownDisk);
    await cluster.untilLogged("m1", "Check that the share is mounted on this machine");
    await cluster.untilLogged("m1", "m2 can't see the leader's new object");
    await untilReported(0);
    await operator.write("m2");
    expect(isOpen(object)).toBe(true);
    expect(members.logOf("m1")).not.toContain("the witness is renewed");
    await operator.until("the leader to delete its own object", () => readdirSync(ownDisk).length === 0);

    mountAtLeader(share);
    await untilReported(1);
    await untilProtected(cluster);
    await cluster.kill("m1");
    await operator.write("m2");
  });
});
