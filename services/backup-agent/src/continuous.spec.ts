import { pause, utf8 } from "@quorate/base";
import {
  BackupKey,
  BackupRepository,
  BlobStoreError,
  findChainToTarget,
  type BlobStore,
} from "@quorate/backup";
import type { TimelineQuery } from "@quorate/inspection";
import type { MemberId } from "@quorate/raft";
import { decodeNodeQuery } from "@quorate/wire";
import { listBlobs } from "../../../libs/backup/testing/blob-store.contract";
import { CLUSTER, SUBJECTS } from "../testing/scripted-cluster";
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

const schedules = (full = "off"): AgentOptions["schedules"] => ({
  full: cronSchedule(full, "UTC"),
  incremental: cronSchedule("off", "UTC"),
  verify: cronSchedule("off", "UTC"),
});

class ContinuousBed extends TestBed {
  /** The texts that the timeline got. */
  readonly timeline: string[] = [];

  constructor() {
    super();
    this.idleStepMs = 100;
    this.client.subscribe(SUBJECTS.node(1n as MemberId, "status"), ({ payload }) => {
      const question = payload.length > 0 ? decodeNodeQuery(Uint8Array.from(payload)) : undefined;
      if (question?.kind === "timeline")
        this.timeline.push((JSON.parse(question.query) as TimelineQuery).told![0]!.text);
    });
  }

  async begin(options: Partial<AgentOptions> = {}, store: BlobStore = this.store, name = "a") {
    const agent = this.start(name, { isContinuous: true, schedules: schedules(), ...options }, store);
    await this.pass(6 * SECOND);
    return agent;
  }

  /** Writes once a second. */
  async write(seconds: number, each: () => unknown = () => undefined): Promise<void> {
    for (let left = seconds; left > 0; left -= 1) {
      this.cluster.revision += 1;
      this.cluster.appliedIndex += 1;
      await this.pass(SECOND);
      await each();
    }
  }

  async restorable(): Promise<number> {
    return findChainToTarget(await this.manifests(), "newest").revision;
  }

  /** The revisions of the full backups. */
  async fulls(): Promise<number[]> {
    return (await this.manifests()).filter(({ kind }) => kind === "full").map(({ revision }) => revision);
  }

  metric(name: string): number {
    return Number(new RegExp(`^quorate_backup_${name} (.*)$`, "m").exec(this.registry.text())?.[1]);
  }

  /** Counts the requests to the store from now on. */
  countRequests(): Record<string, number> {
    const counts = { read: 0, write: 0, list: 0, delete: 0 };
    for (const method of ["read", "write", "list", "delete"] as const) {
      const original = this.store[method].bind(this.store) as (...args: unknown[]) => unknown;
      Object.assign(this.store, {
        [method]: (...args: unknown[]) => ((counts[method] += 1), original(...args)),
      });
    }
    return counts;
  }
}

describe("a continuous backup", () => {
  it("has each write within two seconds, merges its pieces, and tells the timeline only of the full backup", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.write(200, async () =>
      expect(await bed.restorable()).toBeGreaterThanOrEqual(bed.cluster.revision - 1),
    );
    await bed.pass(3 * MINUTE);
    const pieces = (await bed.manifests()).map(({ stream }) => stream!.pieces);
    expect(pieces.filter((count) => count > 1)).toEqual([60, 60, 60]);
    expect((await new BackupRepository({ cluster: CLUSTER, key: undefined }, bed).list()).covered).toEqual(
      [],
    );
    expect(bed.timeline).toEqual([expect.stringMatching(/^full backup/)]);
    expect((await listBlobs(bed.store, `${CLUSTER}/pieces/`)).map(({ name }) => name)).toContainEqual(
      expect.stringMatching(/floor-0180$/),
    );
    expect(bed.events).toEqual(["started", "finished"]);
    expect(await bed.status()).toMatchObject({ continuous: true, lagMs: 0, late: false });
  });

  it("needs two requests to a bucket for a piece, and asks no member for a hash", async () => {
    const bed = new ContinuousBed();
    await bed.begin({ targetAddress: "s3://backups", isUnencrypted: true });
    await bed.write(1); // opens the directory
    await bed.pass(2 * SECOND);
    const counts = bed.countRequests();
    await bed.write(10);
    await bed.pass(2 * SECOND);
    expect(counts).toEqual({ write: 20, read: 0, list: 0, delete: 0 });
    expect(bed.spans.filter((span) => span.endsWith("hash"))).toEqual(["backup/hash"]);
  });

  it("writes nothing in an idle cluster: not for an election, a restart or the schedule of full backups", async () => {
    const bed = new ContinuousBed();
    const options = { schedules: schedules("* * * * *"), lateAfterMs: MINUTE };
    const first = await bed.begin(options);
    const counts = bed.countRequests();
    await first.stop();
    await bed.begin(options, bed.store, "b");
    bed.cluster.appliedIndex += 1;
    await bed.pass(5 * MINUTE);
    expect([counts["write"], (await bed.status())?.late]).toEqual([0, false]);
    bed.cluster.rows = [{ column: "meta", keys: [utf8("quota")], values: [utf8("new")] }];
    bed.cluster.appliedIndex += 1;
    await bed.pass(2 * SECOND);
    expect(await bed.backups()).toEqual(["full 5", "incremental 5"]);
  });

  it("goes on during a slow full backup, whose chain it then continues although the history is compacted", async () => {
    const bed = new ContinuousBed();
    const write = bed.store.write.bind(bed.store);
    bed.store.write = (name, content) =>
      write(name, /-full-.*data/.test(name) ? bed.slowed(content, 5 * SECOND) : content);
    await bed.begin();
    const compact = (): number => (bed.cluster.compactRevision = bed.cluster.revision - 3);
    await bed.write(8, compact);
    expect(bed.metric("lag_seconds")).toBeGreaterThan(8);
    await bed.write(10, compact);
    bed.requestBackup(true);
    await bed.write(25, async () =>
      expect([compact(), await bed.restorable()][1]).toBeGreaterThanOrEqual(bed.cluster.revision - 1),
    );
    const manifests = await bed.manifests();
    expect(findChainToTarget(manifests, "newest").chain[0]).toBe(
      manifests.filter(({ kind }) => kind === "full")[1],
    );
    expect(bed.metric('runs_total{outcome="failed"}')).toBe(0);
  });

  it("shows its lag while the target is dead, reports that once a minute, and catches up with each second", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.write(3);
    await bed.pass(2 * SECOND);
    const dead = jest.spyOn(bed.store, "write").mockRejectedValue(new BlobStoreError("memory", "it is full"));
    await bed.write(50);
    const [time, revision] = [bed.wall.wallNow(), bed.cluster.revision];
    await bed.write(50);
    expect(bed.metric("lag_seconds")).toBeCloseTo(100, -1);
    expect([bed.metric("target_failing"), bed.events.filter((event) => event === "failed").length]).toEqual([
      1, 2,
    ]);
    dead.mockRestore();
    await bed.pass(2 * SECOND);
    expect([bed.metric("lag_seconds"), bed.metric("target_failing"), await bed.fulls()]).toEqual([0, 0, [5]]);
    expect(revision - findChainToTarget(await bed.manifests(), { time }).revision).toBeLessThanOrEqual(1);
  });

  it("reports a gap if compaction has passed it, and begins a new chain", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    Object.assign(bed.cluster, { revision: 50, compactRevision: 40, appliedIndex: 60 });
    await bed.pass(4 * SECOND);
    await bed.write(3);
    expect([await bed.fulls(), bed.metric('runs_total{outcome="failed"}')]).toEqual([[5, 50], 1]);
    expect(bed.timeline[1]).toContain(
      "has a gap: the history was compacted up to revision 40, but the backups end at 5",
    );
    expect(await bed.restorable()).toBeGreaterThan(50);
  });

  it("makes at most a full backup a minute if a client keeps compacting everything", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.write(300, () => Object.assign(bed.cluster, { compactRevision: (bed.cluster.revision += 1) }));
    expect((await bed.fulls()).length).toBe(10);
  });

  it.each<[string, (bed: ContinuousBed) => unknown]>([
    [
      "a leader with a shorter log",
      ({ cluster }) => Object.assign(cluster, { appliedIndex: 11, revision: 6 }),
    ],
    [
      "a longer log with fewer revisions",
      ({ cluster }) => Object.assign(cluster, { appliedIndex: 99, revision: 6 }),
    ],
    ["another cluster", ({ cluster }) => (cluster.clusterId = 0xc2n)],
  ])("begins a new stream for %s", async (_, change) => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.write(5);
    await bed.pass(2 * SECOND);
    change(bed);
    await bed.pass(3 * SECOND);
    await bed.write(20);
    const streams = (await bed.manifests())
      .filter(({ kind }) => kind === "full")
      .map(({ stream }) => stream?.id);
    expect([streams.length, new Set(streams).size]).toEqual([2, 2]);
  });

  it("waits for members that lag while the leader is gone", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.write(5);
    bed.cluster.unresponsive.add(1n);
    for (const member of [2n, 3n]) bed.cluster.lagging.set(member, { appliedIndex: 11, rows: [] });
    await bed.pass(20 * SECOND);
    expect(await bed.fulls()).toEqual([5]);
  });

  it("continues the stream of another agent, and begins one after scheduled backups or with a new key", async () => {
    const bed = new ContinuousBed();
    const scheduled = bed.start("s");
    await bed.pass(6 * SECOND);
    await scheduled.stop();
    await bed.write(1);
    const first = await bed.begin();
    await bed.write(3);
    await first.stop();
    await bed.write(3);
    const second = await bed.begin({}, bed.store, "b");
    expect([await bed.fulls(), await bed.restorable()]).toEqual([[5, 6], 12]);
    const key = new BackupKey(new Uint8Array(32));
    second.useKey(key);
    await bed.write(8);
    const { manifests } = await new BackupRepository({ cluster: CLUSTER, key }, bed).list();
    expect(findChainToTarget(manifests, "newest").revision).toBeGreaterThanOrEqual(19);
  });

  it.each<[string, (bed: ContinuousBed, path: string) => unknown]>([
    ["damaged", ({ store }, path) => store.tamper(`${CLUSTER}/${path}/data`, (bytes) => bytes.subarray(1))],
    ["missing", ({ store }, path) => store.delete(`${CLUSTER}/${path}/manifest`)],
  ])("makes a full backup when it finds that a piece is %s", async (_, harm) => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.write(10);
    await harm(bed, (await bed.manifests())[4]!.path!);
    await bed.write(130);
    expect(findChainToTarget(await bed.manifests(), "newest").chain[0]!.revision).toBeGreaterThanOrEqual(60);
    expect((await bed.fulls()).length).toBe(2);
    expect(bed.timeline.filter((text) => text.includes("has a gap"))).toHaveLength(1);
  });

  it("marks no time with the revision of its last piece while a change of quotas waits for the target", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.pass(5 * SECOND);
    const dead = jest.spyOn(bed.store, "write").mockRejectedValue(new BlobStoreError("memory", "it is away"));
    const changedAt = bed.wall.wallNow();
    bed.cluster.rows = [{ column: "meta", keys: [utf8("quota")], values: [utf8("new")] }];
    bed.cluster.appliedIndex += 1;
    await bed.pass(20 * SECOND);
    await bed.write(3);
    dead.mockRestore();
    await bed.pass(2 * SECOND);
    const marks = (await bed.manifests()).flatMap((manifest) => manifest.marks);
    const last = marks.findLast(({ revision }) => revision === 5)!;
    expect(changedAt - last.time).toBeGreaterThanOrEqual(0);
    expect(changedAt - last.time).toBeLessThanOrEqual(SECOND);
  });

  it("makes one full backup of a cluster that is idle after writes and an election, also if the first attempt fails", async () => {
    const bed = new ContinuousBed();
    await bed.begin({
      schedules: schedules("* * * * *"),
      retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    });
    await bed.write(3);
    await bed.pass(2 * SECOND);
    bed.cluster.appliedIndex += 1;
    jest.spyOn(bed.store, "write").mockRejectedValueOnce(new BlobStoreError("memory", "it is away"));
    await bed.pass(10 * MINUTE);
    expect(bed.timeline.filter((text) => text.startsWith("full backup"))).toHaveLength(2);
  });

  it("assumes that there are writes while no member answers", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    await bed.pass(5 * SECOND);
    for (const member of [1n, 2n, 3n]) bed.cluster.unresponsive.add(member);
    await bed.pass(100 * SECOND);
    expect(bed.metric("lag_seconds")).toBeCloseTo(100, -1);
    expect((await bed.status())?.lastFailure?.reason).toContain("No member");
    bed.cluster.unresponsive.clear();
    await bed.pass(5 * SECOND);
    expect(bed.metric("lag_seconds")).toBe(0);
  });

  it("keeps its stream if pieces overtake the start of a full backup", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    bed.cluster.fullDelayMs = 1900;
    bed.requestBackup(true);
    await bed.write(10);
    const streams = (await bed.manifests()).map(({ stream }) => stream?.id);
    expect([(await bed.fulls()).length, new Set(streams).size]).toEqual([2, 1]);
  });

  it("reports a target that refuses deletions", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    jest.spyOn(bed.store, "delete").mockRejectedValue(new BlobStoreError("memory", "access denied"));
    await bed.write(200);
    expect(bed.timeline.at(-1)).toContain("merged pieces could not be removed");
  });

  it("makes a full backup when the changes have outgrown the last one", async () => {
    const bed = new ContinuousBed();
    bed.cluster.rowBytes = 100 << 20;
    await bed.begin();
    await bed.write(5);
    expect((await bed.fulls()).length).toBe(2);
  });

  it("makes a requested backup within its stream, also if a piece is written meanwhile", async () => {
    const bed = new ContinuousBed();
    await bed.begin();
    for (let round = 0; round < 10; round += 1) {
      const notices = bed.requestBackup(false);
      await bed.pass(100);
      await bed.write(2);
      expect(notices.at(-1)?.kind).toMatch(/made|nothing-new/);
    }
    expect(await bed.fulls()).toEqual([5]);
  });

  it("leaves every stored revision restorable after each single step of its merges and its retention", async () => {
    const bed = new ContinuousBed();
    const retention = { last: 0, hourly: 1, daily: 0, weekly: 0, monthly: 0 };
    const storedAt = new Map<number, number>();
    const lost: string[] = [];
    const remove = bed.store.delete.bind(bed.store);
    let deletions = 0;
    bed.store.delete = async (name) => {
      await remove(name);
      deletions += 1;
      const manifests = await bed.manifests();
      for (const [revision, time] of storedAt)
        if (
          time > bed.wall.wallNow() - 59 * MINUTE &&
          findChainToTarget(manifests, { time }).revision !== revision
        )
          lost.push(name);
    };
    await bed.begin({ retention, schedules: schedules("*/20 * * * *") });
    for (let round = 0; round < 12; round += 1) {
      await bed.write(15);
      await bed.pass(30 * SECOND);
      storedAt.set(bed.cluster.revision, bed.wall.wallNow());
      bed.aheadMs += 10 * MINUTE;
    }
    expect(lost).toEqual([]);
    expect(deletions).toBeGreaterThan(240);
    expect(await bed.fulls()).not.toContain(5);
  });

  it("stops in seconds although a piece hangs", async () => {
    const bed = new ContinuousBed();
    const agent = await bed.begin();
    await bed.write(1); // opens the directory
    await bed.pass(2 * SECOND);
    jest.spyOn(bed.store, "write").mockImplementation(() => pause(1e9, bed.time) as Promise<never>);
    await bed.write(30);
    expect(bed.store.write).toHaveBeenCalledTimes(1);
    const stopped = jest.fn();
    void agent.stop().then(stopped);
    await bed.pass(4 * SECOND);
    expect(stopped).toHaveBeenCalled();
  });
});
