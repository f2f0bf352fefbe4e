import { SECOND, TestBed } from "../testing/test-bed";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../../../libs/backup/testing/instant-zlib")>(
      "../../../libs/backup/testing/instant-zlib",
    )
    .instantZlib(jest.requireActual("node:zlib")),
);

/** The agent has made a backup of revision 5 at entry 10. */
async function begun(): Promise<TestBed> {
  const bed = new TestBed();
  bed.idleStepMs = 100;
  bed.start("a");
  await bed.pass(6 * SECOND);
  return bed;
}

/** Only member 1 has entry 11, and it serves other backups. */
function occupyLeader({ cluster }: TestBed): void {
  Object.assign(cluster, { revision: 6, appliedIndex: 11 });
  for (const member of [2n, 3n]) cluster.lagging.set(member, { appliedIndex: 10, rows: [] });
  cluster.busy.add(1n);
}

describe("a requested backup", () => {
  it("waits for a busy member, and reads none that lags", async () => {
    const bed = await begun();
    occupyLeader(bed);
    const notices = bed.requestBackup(true);
    await bed.pass(20 * SECOND);
    expect(notices.at(-1)?.kind).toBe("progress");
    bed.cluster.busy.clear();
    await bed.pass(3 * SECOND);
    expect([notices.at(-1)?.kind, (await bed.manifests()).at(-1)?.appliedIndex]).toEqual(["made", 11]);
  });

  it("fails if that member stays busy for a minute", async () => {
    const bed = await begun();
    occupyLeader(bed);
    const notices = bed.requestBackup(true);
    await bed.pass(63 * SECOND);
    expect([notices.at(-1)?.kind, await bed.backups()]).toEqual(["failed", ["full 5"]]);
  });

  it("waits for members that replay their logs, and marks no time meanwhile", async () => {
    const bed = await begun();
    const restartedAt = bed.wall.wallNow();
    bed.cluster.unresponsive.add(1n);
    bed.cluster.lastIndex = 20;
    const notices = bed.requestBackup(false);
    await bed.pass(20 * SECOND);
    expect(notices.at(-1)?.kind).toBe("progress");
    // Further writes arrive, which the backup need not wait for.
    Object.assign(bed.cluster, { revision: 15, appliedIndex: 20, lastIndex: 25 });
    await bed.pass(3 * SECOND);
    expect(notices.at(-1)).toEqual({
      kind: "made",
      backup: expect.objectContaining({ revision: 15 }) as object,
    });
    expect((await bed.manifests()).at(-1)?.marks.filter(({ time }) => time > restartedAt)).toEqual([]);
  });

  it.each([
    ["stores what is left", 11, "made", ["full 5", "full 5"]],
    ["stores nothing of a survivor that is behind the backups", 9, "nothing-new", ["full 5"]],
  ])(
    "%s after a quorum loss, and says that writes may be missing",
    async (_, appliedIndex, kind, backups) => {
      const bed = await begun();
      Object.assign(bed.cluster, { hasLeader: false, appliedIndex });
      bed.cluster.unresponsive.add(1n).add(2n);
      const notices = bed.requestBackup(true);
      await bed.pass(13 * SECOND);
      expect([notices.at(-1), await bed.backups()]).toMatchObject([{ kind, hasLeader: false }, backups]);
    },
  );

  it("doesn't trust a leader that no other voter confirms", async () => {
    const bed = await begun();
    bed.cluster.unresponsive.add(2n).add(3n);
    const notices = bed.requestBackup(false);
    await bed.pass(63 * SECOND);
    expect(notices.at(-1)).toMatchObject({ kind: "nothing-new", hasLeader: false });
    expect((await bed.status())?.unconfirmed).toContain("no quorum");
  });

  it("needs no leader if all voters answer", async () => {
    const bed = await begun();
    bed.cluster.hasLeader = false;
    const notices = bed.requestBackup(true);
    await bed.pass(3 * SECOND);
    expect(notices.at(-1)).toEqual({ kind: "made", backup: expect.anything() as object });
  });
});

it("an agent makes a backup at once if the last one is of a member that was cut off, and lacks writes", async () => {
  const bed = new TestBed();
  bed.idleStepMs = 100;
  bed.cluster.hasLeader = false;
  bed.cluster.unresponsive.add(1n).add(2n);
  bed.start("a");
  await bed.pass(20 * SECOND);
  expect(await bed.backups()).toEqual(["full 5"]);
  Object.assign(bed.cluster, { hasLeader: true, revision: 9, appliedIndex: 14 }).unresponsive.clear();
  await bed.pass(5 * SECOND);
  expect(await bed.backups()).toEqual(["full 5", "incremental 9"]);
});
