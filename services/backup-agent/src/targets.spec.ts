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
  scratchHash: () => Promise.reject(Object.assign(new Error("another hash"), { code: "hash-mismatch" })),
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
    Object.assign(bed.store, { trouble: "ECONNREFUSED" });
    await bed.pass(9 * SECOND);
    expect(agent.targetFault).toBeUndefined();
    await bed.pass(2 * SECOND);
    expect([agent.targetFault, bed.events.at(-1)]).toEqual(["Cannot use memory: ECONNREFUSED", "failed"]);
    Object.assign(bed.store, { trouble: undefined });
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
