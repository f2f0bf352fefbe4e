import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { BackupKey, BackupRepository, BlobStoreError, planRestore } from "@quorate/backup";
import { CLUSTER } from "../testing/scripted-cluster";
import { MINUTE, SECOND, TestBed } from "../testing/test-bed";
import type { AgentOptions } from "./agent";
import { cronSchedule } from "./cron-schedule";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../../../libs/backup/testing/instant-zlib")>(
      "../../../libs/backup/testing/instant-zlib",
    )
    .instantZlib(jest.requireActual("node:zlib")),
);

jest.mock("@quorate/restore", () => ({
  hashInScratchDirectory: () =>
    Promise.reject(Object.assign(new Error("another hash"), { code: "hash-mismatch" })),
}));

const off = cronSchedule("off", "UTC");
const MODES = {
  scheduled: {},
  continuous: { isContinuous: true, schedules: { full: off, incremental: off, verify: off } },
} satisfies Record<string, Partial<AgentOptions>>;
const KEEP_ONE = { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

describe.each(Object.entries(MODES))("a %s agent", (_, mode) => {
  /** The agent has made a full backup of revision 5, and an incremental one of revision 9. */
  async function begun() {
    const bed = new TestBed();
    bed.idleStepMs = 100;
    const start = async (options: Partial<AgentOptions> = {}) => {
      const agent = bed.start("a", { ...mode, ...options });
      await bed.pass(10 * SECOND);
      return agent;
    };
    const moveTo = (revision: number) => Object.assign(bed.cluster, { revision, appliedIndex: revision + 5 });
    const backUp = async (isFull = false) => {
      bed.requestBackup(isFull);
      await bed.pass(5 * SECOND);
    };
    const restored = async (): Promise<string> => {
      const contents = await new BackupRepository({ cluster: CLUSTER, key: undefined }, bed).list();
      const { history, point } = planRestore(contents, { target: "newest" });
      return `${history.id} ${point.revision} of ${history.backups.map(({ revision }) => revision).join()}`;
    };
    const agent = await start();
    moveTo(9);
    await backUp();
    return { bed, agent, start, moveTo, backUp, restored };
  }

  it("begins a new history at once when the cluster goes back", async () => {
    const { bed, moveTo, restored } = await begun();
    bed.cluster.rollbacks.push(6);
    moveTo(7);
    await bed.pass(15 * SECOND);
    expect(await restored()).toBe("c1-r1 7 of 5,7");
    expect(await bed.status()).toMatchObject({ lagMs: 0, histories: { own: "c1-r1", foreign: [] } });
  });

  it.each([9, 20])(
    "finds a rollback after which the cluster has got to revision %d unseen",
    async (revision) => {
      const { bed, agent, start, moveTo, restored } = await begun();
      await agent.stop();
      bed.cluster.rollbacks.push(6);
      moveTo(revision);
      await start();
      expect(await restored()).toBe(`c1-r1 ${revision} of 5,${revision}`);
    },
  );

  it("builds nothing on an abandoned backup if the cluster overtakes it between two surveys", async () => {
    const { bed, moveTo, backUp, restored } = await begun();
    bed.cluster.rollbacks.push(6);
    moveTo(20);
    await bed.pass(3 * SECOND);
    await backUp();
    expect(await restored()).toMatch(/^c1-r1 20 of 5,20/);
  });

  describe("that was down while the cluster compacted its last backup's revision", () => {
    it.each<[string, (bed: TestBed) => unknown, string]>([
      ["goes on in the same history", () => undefined, "c1 20 of 5,9,20"],
      [
        "goes on after the members have restarted",
        ({ cluster }) => cluster.memory?.start(14),
        "c1 20 of 5,9,20",
      ],
      [
        "finds a rollback, and what is shared",
        ({ cluster }) => cluster.memory?.start(11),
        "c1-r1 20 of 5,20",
      ],
      [
        "begins a new history without a proof",
        ({ cluster }) => (cluster.memory = undefined),
        "c1-r1 20 of 20",
      ],
    ])("%s", async (_, meanwhile, expected) => {
      const { bed, agent, start, moveTo, backUp, restored } = await begun();
      await agent.stop();
      meanwhile(bed);
      moveTo(20).compactRevision = 19;
      await start();
      await backUp();
      expect(await restored()).toBe(expected);
    });
  });

  it("finds a rollback after which the last revision has the same events again", async () => {
    const { bed, moveTo, backUp, restored } = await begun();
    bed.cluster.memory?.start(11);
    moveTo(20);
    await bed.pass(3 * SECOND);
    await backUp();
    expect(await restored()).toMatch(/^c1-r1 20 of 5,20/);
  });

  it("forgets the times of revisions that a rollback has given to other writes", async () => {
    const { bed, moveTo, backUp } = await begun();
    const dead = jest.spyOn(bed.store, "write").mockRejectedValue(new BlobStoreError("memory", "it is away"));
    moveTo(12);
    await bed.pass(3 * SECOND);
    bed.cluster.memory?.start(15);
    moveTo(20);
    dead.mockRestore();
    await backUp();
    const last = (await bed.manifests()).at(-1)!;
    expect([last.revision, last.marks.filter(({ revision }) => revision === 12)]).toEqual([20, []]);
  });

  describe("whose target has lost its backups", () => {
    const unmount = async ({ store }: TestBed): Promise<() => Promise<void>> => {
      const blobs = new Map<string, Uint8Array[]>();
      for await (const { name } of store.list("")) blobs.set(name, [await buffer(store.read(name))]);
      for (const name of blobs.keys()) await store.delete(name);
      return async () => {
        for (const [name, parts] of blobs) await store.write(name, Readable.from(parts));
      };
    };
    const LOSS = expect.stringContaining("--begin-anew") as string;

    it.each([false, true])(
      "writes nothing, and goes on when they are back (restarted: %s)",
      async (isRestarted) => {
        const { bed, agent: first, start, moveTo, backUp, restored } = await begun();
        if (isRestarted) await first.stop();
        const mount = await unmount(bed);
        const write = jest.spyOn(bed.store, "write");
        const agent = isRestarted ? await start() : first;
        moveTo(12);
        await bed.pass(3 * SECOND);
        const notices = bed.requestBackup(true);
        await bed.pass(15 * SECOND);
        expect(write).not.toHaveBeenCalled();
        expect([notices.at(-1), agent.targetFault]).toEqual([{ kind: "failed", reason: LOSS }, LOSS]);
        expect(await bed.status()).toMatchObject({ loss: LOSS, unconfirmed: LOSS });
        await mount();
        await bed.pass(12 * SECOND);
        expect([agent.targetFault, (await bed.status())?.loss]).toEqual([undefined, undefined]);
        await backUp();
        expect(await restored()).toBe("c1 12 of 5,9,12");
      },
    );

    it("finds that out within a minute in an idle cluster, and begins anew when it is told to", async () => {
      const { bed, agent, start } = await begun();
      await unmount(bed);
      await bed.pass(MINUTE);
      expect(agent.targetFault).toEqual(LOSS);
      const notices = bed.request({ beginAnew: true });
      await bed.pass(5 * SECOND);
      expect([notices.at(-1)?.kind, agent.targetFault]).toEqual(["made", undefined]);
      await agent.stop();
      expect([(await start()).targetFault, await bed.backups()]).toEqual([undefined, ["full 9"]]);
      await unmount(bed);
      await bed.pass(MINUTE);
      expect((await bed.status())?.loss).toEqual(LOSS);
    });

    it.each([
      ["refuses it if it has seen them as a standby", true, []],
      ["begins in a directory that it has never seen with backups", false, ["full 9"]],
    ])("at a takeover %s", async (_, wasStandby, backups) => {
      const { bed, agent } = await begun();
      const standby = wasStandby ? bed.start("b", mode) : undefined;
      await bed.pass(5 * SECOND);
      await Promise.all([standby?.stop(), agent.stop()]);
      await unmount(bed);
      bed.start("b", mode);
      await bed.pass(15 * SECOND);
      expect(await bed.backups()).toEqual(backups);
    });
  });

  it("replaces a chain whose data are lost within a minute, and says why", async () => {
    const { bed, restored } = await begun();
    const [full] = await bed.manifests();
    await bed.store.delete(`${CLUSTER}/${full!.id}/data`);
    await bed.pass(MINUTE);
    expect(await restored()).toBe("c1 9 of 5,9,9");
    expect(await bed.status()).toMatchObject({
      lagMs: 0,
      lastFailure: { reason: expect.stringContaining("its data are missing") as string },
      unusable: { count: 1, newest: full!.id },
    });
  });

  it("makes a full backup after a verification has failed", async () => {
    const { bed, agent, start } = await begun();
    await agent.stop();
    const [incremental, verify] = [cronSchedule("@daily", "UTC"), cronSchedule("30 0 12 * * *", "UTC")];
    await start({ schedules: { full: off, incremental, verify } });
    await bed.pass(15 * SECOND);
    expect(await bed.backups()).toEqual(["full 5", "incremental 9", "full 9"]);
    expect((await bed.status())?.lastVerification?.hasPassed).toBe(false);
  });

  it("reports the lost chain although the verification was the first thing that it did", async () => {
    const { bed, agent, start } = await begun();
    await agent.stop();
    const verify = { after: (time: number) => (bed.spans.includes("verify failed") ? undefined : time) };
    await start({ schedules: { full: off, incremental: cronSchedule("@daily", "UTC"), verify } });
    expect((await bed.status())?.lastFailure?.reason).toContain("its verification failed: another hash");
  });

  it("knows its branch and a stranger, although their backups have other keys", async () => {
    const { bed, agent, start, moveTo } = await begun();
    bed.cluster.rollbacks.push(6);
    moveTo(7);
    await bed.pass(15 * SECOND);
    await agent.stop();
    const withKey = (fill: number) => start({ key: new BackupKey(Buffer.alloc(32, fill)) });
    bed.cluster.clusterId = 0xc2n;
    await (await withKey(1)).stop();
    bed.cluster.clusterId = 0xc1n;
    await withKey(2);
    expect((await bed.status())?.histories).toEqual({ own: "c1-r1", foreign: ["c2"] });
  });

  it("counts the keys of each backup", async () => {
    const { bed } = await begun();
    // The scripted cluster has one key, and sends one put of a new key with each incremental backup.
    expect((await bed.manifests()).map(({ keyCount }) => keyCount)).toEqual([1, 2]);
  });

  it("confirms nothing while its member has no leader", async () => {
    const { bed } = await begun();
    bed.cluster.hasLeader = false;
    await bed.pass(30 * SECOND);
    const status = await bed.status();
    expect(status?.unconfirmed).toBe("no member that answers has a leader");
    expect(status?.lagMs).toBeCloseTo(30 * SECOND, -4);
    expect(bed.registry.text()).toContain('quorate_backup_unconfirmed{reason="no-leader"} 1');
    bed.cluster.hasLeader = true;
    await bed.pass(2 * SECOND);
    expect(await bed.status()).toEqual(
      expect.not.objectContaining({ unconfirmed: expect.anything() as string }),
    );
  });

  it("reports a store that has retried a request for ten seconds", async () => {
    const { bed, agent } = await begun();
    Object.assign(bed.store, { retryReason: "ECONNREFUSED" });
    await bed.pass(9 * SECOND);
    expect(agent.targetFault).toBeUndefined();
    await bed.pass(2 * SECOND);
    expect([agent.targetFault, bed.events.at(-1)]).toEqual(["Cannot use memory: ECONNREFUSED", "failed"]);
    Object.assign(bed.store, { retryReason: undefined });
    await bed.pass(SECOND);
    expect(agent.targetFault).toBeUndefined();
  });

  it("makes room in a full target after its retention was lowered", async () => {
    const { bed, agent, start, moveTo, backUp } = await begun();
    await backUp(true);
    await agent.stop();
    jest.spyOn(bed.store, "write").mockRejectedValue(new BlobStoreError("memory", "it is full"));
    moveTo(12);
    await start({ retention: KEEP_ONE });
    await bed.pass(5 * MINUTE);
    expect(await bed.backups()).not.toContain("full 5");
    expect(await bed.backups()).toContain("full 9");
    expect((await bed.status())?.unconfirmed).toContain("it is full");
  });

  it("shows that its idle cluster lives when a stranger begins backups in the target", async () => {
    const { bed, agent, start, restored } = await begun();
    await agent.stop();
    bed.cluster.clusterId = 0xc2n;
    await (await start({ retention: KEEP_ONE })).stop();
    bed.cluster.clusterId = 0xc1n;
    await start();
    expect((await bed.status())?.histories).toEqual({ own: "c1", foreign: ["c2"] });
    await expect(restored()).rejects.toThrow("at the same time");
  });
});

describe.each(Object.entries(MODES))("the encryption of a %s agent", (_, mode) => {
  const key = new BackupKey(new Uint8Array(32));
  const directory = { targetAddress: "/backups" };

  /**
   * Runs one agent after the other, each with a new revision to back up. The default target is in S3.
   *
   * @returns What the last one has done.
   */
  async function afterAgents(...agents: Partial<AgentOptions>[]) {
    const bed = new TestBed();
    const count = async () => (await Readable.from(bed.store.list("")).toArray()).length;
    let result;
    for (const options of agents) {
      const before = await count();
      bed.cluster.revision += 1;
      bed.cluster.appliedIndex += 1;
      const agent = bed.start("a", { ...mode, targetAddress: "s3://backups", ...options });
      await bed.pass(6 * SECOND);
      bed.requestBackup(true);
      await bed.pass(2 * SECOND);
      result = { hasWritten: (await count()) > before, failure: (await bed.status())?.lastFailure?.reason };
      await agent.stop();
    }
    return result;
  }

  it.each([
    ["a new target with a key", [{ key }]],
    ["a new target with --unencrypted", [{ isUnencrypted: true }]],
    ["an unencrypted chain without either", [{ isUnencrypted: true }, {}]],
    ["a new directory without either", [directory]],
    [
      "an encrypted directory with --unencrypted",
      [
        { ...directory, key },
        { ...directory, isUnencrypted: true },
      ],
    ],
  ])("writes to %s", async (_what, agents) => {
    expect(await afterAgents(...agents)).toEqual({ hasWritten: true, failure: undefined });
  });

  it.each([
    ["a new target", [{}], "needs an encryption key"],
    ["an encrypted chain", [{ key }, {}], "is encrypted"],
    ["an encrypted directory", [{ ...directory, key }, directory], "is encrypted"],
    ["a chain that has got a key", [{ isUnencrypted: true }, { key }, {}], "is encrypted"],
  ])("writes nothing in clear to %s", async (_what, agents, reason) => {
    expect(await afterAgents(...agents)).toEqual({
      hasWritten: false,
      failure: expect.stringContaining(reason) as unknown,
    });
  });
});
