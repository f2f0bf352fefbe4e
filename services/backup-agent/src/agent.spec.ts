import { BytePacer, EMPTY_BYTES, utf8 } from "@quorate/base";
import {
  BackupRepository,
  BlobStoreError,
  DeferredBlobStore,
  type BlobStore,
  type Manifest,
  BackupKey,
} from "@quorate/backup";
import type { TimelineQuery } from "@quorate/inspection";
import type { MemberId } from "@quorate/raft";
import { decodeNodeQuery } from "@quorate/wire";
import { sampleManifest, storedManifest } from "../../../libs/backup/testing/sample-backups";
import { cronSchedule } from "./cron-schedule";
import { CLUSTER, HASH, type ScriptedCluster, SUBJECTS } from "../testing/scripted-cluster";
import { MINUTE, NOON, SECOND, TestBed } from "../testing/test-bed";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../../../libs/backup/testing/instant-zlib")>(
      "../../../libs/backup/testing/instant-zlib",
    )
    .instantZlib(jest.requireActual("node:zlib")),
);

/** Returns the requests to the store that an incremental backup makes when the store has `count` others. */
async function requestsOfBackup(count: number): Promise<string[]> {
  const bed = new TestBed();
  let on: Manifest | undefined;
  for (let at = 0; at < count; at += 1) {
    const createdAt = NOON - (count - at) * 5 * MINUTE;
    const random = at.toString(16).padStart(8, "0");
    const parent = at % 288 === 0 ? undefined : on;
    on = sampleManifest({ createdAt, revision: at + 1, random, ...(parent && { on: parent }) });
    on = { ...on, cluster: CLUSTER };
    await bed.store.write(`${CLUSTER}/${on.id}/manifest`, once(storedManifest(on)));
    await bed.store.write(`${CLUSTER}/${on.id}/data`, once(EMPTY_BYTES));
  }
  bed.cluster.revision = count;
  bed.start("a", { retention: { last: 100_000, hourly: 0, daily: 0, weekly: 0, monthly: 0 } });
  while ((await bed.status()) === undefined || bed.registry.text().includes('made"} 0')) {
    bed.cluster.revision = count + 1;
    await bed.pass(MINUTE);
  }
  const requests: string[] = [];
  for (const method of ["read", "write", "list", "delete", "sweep"] as const) {
    const original = bed.store[method].bind(bed.store) as (...args: unknown[]) => unknown;
    Object.assign(bed.store, {
      [method]: (...args: unknown[]) => (requests.push(method), original(...args)),
    });
  }
  bed.cluster.revision = count + 2;
  await bed.pass(5 * MINUTE);
  expect((await bed.status())?.last).toMatchObject({ revision: count + 2, kind: "incremental" });
  return requests;
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

describe("BackupAgent", () => {
  it("makes a full backup first, then incremental ones by its schedule", async () => {
    const bed = new TestBed();
    bed.start("a");
    await bed.pass(30 * SECOND);
    expect(await bed.backups()).toEqual(["full 5"]);
    bed.cluster.revision = 9;
    await bed.pass(5 * MINUTE);
    expect(await bed.backups()).toEqual(["full 5", "incremental 9"]);
    await bed.pass(10 * MINUTE);
    expect(await bed.backups()).toEqual(["full 5", "incremental 9"]);
    expect(bed.events.slice(0, 4)).toEqual(["started", "finished", "started", "finished"]);
    expect(bed.registry.text()).toContain('quorate_backup_runs_total{outcome="made"} 2');
    expect(bed.cluster.opened.every(({ member }) => member !== 1n)).toBe(true);
  });

  it("lets a member hash a large store only for a full backup", async () => {
    const bed = new TestBed();
    bed.cluster.storedBytes = 5 << 20;
    bed.start("a");
    await bed.pass(MINUTE);
    bed.cluster.revision += 1;
    await bed.pass(2 * MINUTE);
    expect((await bed.status())?.lagMs).toBeCloseTo(2 * MINUTE, -4);
    await bed.pass(3 * MINUTE);
    expect((await bed.manifests()).map(({ hashKv }) => hashKv?.hash)).toEqual([HASH, undefined]);
    expect(await bed.status()).toMatchObject({ continuous: false, lagMs: 0 });
  });

  it("traces a backup with its calls to the cluster, a removal, and their errors", async () => {
    const bed = new TestBed();
    bed.start("a", { retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } });
    await bed.pass(10 * SECOND);
    const backup = ["backup/survey", "backup/open", "backup/hash", "backup/transfer", "backup"];
    expect(bed.spans.splice(0)).toEqual(backup);
    bed.requestBackup(true);
    await bed.pass(5 * SECOND);
    expect(bed.spans.splice(0)).toEqual([...backup, "remove"]);
    bed.store.write = () => Promise.reject(new BlobStoreError("share", "it is full"));
    bed.requestBackup(true);
    await bed.pass(5 * SECOND);
    expect(bed.spans.filter((span) => span.endsWith("failed"))).toEqual([
      "backup/transfer failed",
      "backup failed",
    ]);
  });

  it("gives the sampler the caller's context for a requested backup, and for the removal that follows", async () => {
    const bed = new TestBed();
    bed.start("a", { retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } });
    await bed.pass(10 * SECOND);
    const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-00`;
    bed.requestBackup(true, { traceparent });
    await bed.pass(5 * SECOND);
    expect(bed.spans.slice(-2)).toEqual([`${traceparent}/backup`, `${traceparent}/remove`]);
  });

  it("traces a verification and its error", async () => {
    const bed = new TestBed();
    const [full, incremental, verify] = [
      cronSchedule("@daily", "UTC"),
      cronSchedule("off", "UTC"),
      cronSchedule("@every 20s", "UTC"),
    ];
    bed.start("a", { schedules: { full, incremental, verify }, scratchDirectory: "/dev/null/none" });
    while (!bed.events.includes("failed")) await bed.pass(SECOND);
    expect(bed.spans.slice(-2)).toEqual(["backup", "verify failed"]);
  });

  it("tells the members of a failed backup and of a good one, for the timeline", async () => {
    const bed = new TestBed();
    const told: string[] = [];
    bed.client.subscribe(SUBJECTS.node(1n as MemberId, "status"), ({ payload }) => {
      const question = decodeNodeQuery(payload);
      const query = JSON.parse(question.kind === "timeline" ? question.query : "{}") as TimelineQuery;
      for (const { kind, text } of query.told ?? []) told.push(`${kind}: ${text}`);
    });
    jest.spyOn(bed.store, "write").mockRejectedValueOnce(new Error("the disk is full"));
    bed.start("a");
    await bed.pass(90 * SECOND);
    expect(told).toEqual([
      expect.stringMatching(/^backup-failed: the full backup failed: .*the disk is full/),
      expect.stringMatching(/^backup: full backup \S+ of revision 5 was made/),
    ]);
  });

  it.each([
    ["an empty cluster", 1, false, ["c1 5", "c2 1"]],
    ["a restored cluster", 3, false, ["c1 5", "c2 3"]],
    ["a cluster that replaced its own and lacks writes", 3, true, ["c1 5"]],
    ["a cluster that replaced its own and has all writes", 5, true, ["c1 5", "c2 5"]],
  ])("loses no data of its backups to %s of the same name", async (_, revision, isUnrelated, backups) => {
    const bed = new TestBed();
    const first = bed.start("a");
    await bed.pass(30 * SECOND);
    await first.stop();
    Object.assign(bed.cluster, { clusterId: 0xc2n, revision });
    bed.start("b", { isUnrelated, retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } });
    await bed.pass(6 * MINUTE);
    const kept = (await bed.manifests()).map((one) => `${one.clusterId.toString(16)} ${one.revision}`);
    expect(kept).toEqual(backups);
  });

  it("at an abandoned site continues its own backups, and leaves those of the successor alone", async () => {
    const bed = new TestBed();
    Object.assign(bed.cluster, { clusterId: 0xc2n, ancestors: [{ clusterId: 0xc1n }] });
    const first = bed.start("a");
    await bed.pass(30 * SECOND);
    await first.stop();
    Object.assign(bed.cluster, { clusterId: 0xc1n, ancestors: [], revision: 7 });
    bed.start("b", { retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } });
    await bed.pass(6 * MINUTE);
    bed.cluster.revision = 9;
    await bed.pass(5 * MINUTE);
    expect(await bed.backups()).toEqual(["full 7", "incremental 9", "full 5"]);
  });

  it("backs up an idle cluster once after the operator has kept it in place of another one", async () => {
    const bed = new TestBed();
    bed.start("a");
    await bed.pass(30 * SECOND);
    bed.cluster.ancestors = [{ clusterId: 0xc2n, replacedAt: NOON }];
    await bed.pass(11 * MINUTE);
    expect(await bed.backups()).toEqual(["full 5", "full 5"]);
  });

  it("makes one backup after a restart for all that were missed", async () => {
    const bed = new TestBed();
    const agent = bed.start("a");
    await bed.pass(30 * SECOND);
    await agent.stop();
    bed.cluster.revision = 7;
    await bed.pass(17 * MINUTE);
    expect(await bed.backups()).toEqual(["full 5"]);
    bed.start("a");
    await bed.pass(30 * SECOND);
    expect(await bed.backups()).toEqual(["full 5", "incremental 7"]);
  });

  it.each<[string, (cluster: ScriptedCluster) => void]>([
    ["what changed has been compacted", (cluster) => (cluster.compactRevision = 8)],
    ["the cluster is another one", (cluster) => (cluster.clusterId = 0xc2n)],
  ])("makes a full backup if %s", async (_why, change) => {
    const bed = new TestBed();
    bed.start("a");
    await bed.pass(30 * SECOND);
    bed.cluster.revision = 9;
    change(bed.cluster);
    await bed.pass(5 * MINUTE);
    expect(await bed.backups()).toEqual(["full 5", "full 9"]);
  });

  describe("without a new revision", () => {
    const row = (column: string, key: Uint8Array, value: Uint8Array) => ({
      column,
      keys: [key],
      values: [value],
    });
    const lease = (ttl: number, remaining: number) =>
      row("lease", Buffer.alloc(9, 1), Buffer.alloc(24).fill(ttl, 7, 8).fill(remaining, 23));

    /**
     * Returns the backups after the cluster has applied an entry that does `change`, and has then been idle.
     */
    async function after(change: (bed: TestBed) => unknown): Promise<string[]> {
      const bed = new TestBed();
      bed.cluster.rows = [lease(200, 0)];
      bed.start("a");
      await bed.pass(30 * SECOND);
      bed.cluster.appliedIndex += 1;
      await change(bed);
      for (let runs = 0; runs < 2; runs += 1) {
        bed.requestBackup(false);
        await bed.pass(5 * SECOND);
      }
      expect(bed.events).not.toContain("failed");
      return (await bed.manifests()).map(({ kind, appliedIndex }) => `${kind} at ${appliedIndex}`);
    }

    it.each<[string, ScriptedCluster["rows"]]>([
      ["an election", [lease(200, 0)]],
      ["the checkpoint of a lease", [lease(200, 140)]],
      ["a step of a compaction", [row("meta", utf8("compaction"), new Uint8Array(20)), lease(200, 0)]],
    ])("makes no backup after %s", async (_, rows) => {
      expect(await after(({ cluster }) => (cluster.rows = rows))).toEqual(["full at 10"]);
    });

    it("makes a backup of a change that only the leader has applied", async () => {
      const backups = await after(({ cluster }) => {
        for (const member of [2n, 3n]) cluster.lagging.set(member, { appliedIndex: 10, rows: cluster.rows });
        cluster.rows = [lease(100, 0)];
      });
      expect(backups).toEqual(["full at 10", "incremental at 11"]);
    });

    it("makes one full backup of a cluster that has lost entries", async () => {
      const backups = await after(({ cluster }) => Object.assign(cluster, { appliedIndex: 9, rows: [] }));
      expect(backups).toEqual(["full at 10", "full at 9"]);
    });

    it("makes a full backup if the last one is corrupt", async () => {
      const backups = await after(async (bed) => {
        const [last] = await bed.manifests();
        bed.store.tamper(`${CLUSTER}/${last!.id}/data`, (whole) => whole.subarray(0, 100));
      });
      expect(backups).toEqual(["full at 10", "full at 11"]);
    });
  });

  it("reports a store that is away at the start or full later, and goes on when it works", async () => {
    const bed = new TestBed();
    const open = jest.fn<Promise<BlobStore>, []>().mockRejectedValue(new BlobStoreError("share", "away"));
    const agent = bed.start("a", {}, new DeferredBlobStore({ location: "share", open }));
    await bed.pass(5 * SECOND);
    const notices = bed.requestBackup(true);
    await bed.pass(15 * SECOND);
    const reason = "Cannot use share: away";
    expect(notices.at(-1)).toEqual({ kind: "failed", reason });
    expect((await bed.status())?.lastFailure?.reason).toBe(reason);
    expect([agent.targetFault, agent.stallReason]).toEqual([reason, undefined]);
    expect(bed.registry.text()).toContain("quorate_backup_target_failing 1");

    open.mockResolvedValue(bed.store);
    jest.spyOn(bed.store, "write").mockRejectedValueOnce(new BlobStoreError("share", "full"));
    await bed.pass(15 * SECOND);
    expect(agent.targetFault).toBe("Cannot use share: full");
    await bed.pass(MINUTE);
    expect([agent.targetFault, await bed.backups()]).toEqual([undefined, ["full 5"]]);
  });

  it("stops in seconds although the store hangs", async () => {
    const bed = new TestBed();
    bed.store.write = () => new Promise(() => undefined);
    const agent = bed.start("a");
    await bed.pass(30 * SECOND);
    expect(agent.running).toBe("full");
    let isStopped = false;
    void agent.stop().then(() => (isStopped = true));
    await bed.pass(4 * SECOND);
    expect(isStopped).toBe(true);
  });

  it("makes backups only as the active agent, and takes over from one that is gone", async () => {
    const bed = new TestBed();
    const first = bed.start("first");
    await bed.pass(500);
    bed.start("second");
    await bed.pass(10 * SECOND);
    const before = await bed.status();
    expect([before?.active.name, before?.standby.map(({ name }) => name)]).toEqual(["first", ["second"]]);
    expect(await bed.backups()).toEqual(["full 5"]);
    await first.stop();
    bed.cluster.revision = 6;
    await bed.pass(5 * MINUTE);
    expect((await bed.status())?.active.name).toBe("second");
    expect(await bed.backups()).toEqual(["full 5", "incremental 6"]);
  });

  it("starts again when a member is lost during a backup, and leaves no partial data", async () => {
    const bed = new TestBed();
    for (const member of [1n, 2n, 3n]) bed.cluster.breaking.add(member);
    bed.start("a");
    await bed.pass(20 * SECOND);
    expect(await bed.backups()).toEqual([]);
    expect(bed.events).toContain("failed");
    expect(bed.cluster.opened).toHaveLength(3);
    for await (const { name } of bed.store.list("")) throw new Error(`left behind: ${name}`);
    bed.cluster.breaking.clear();
    await bed.pass(5 * MINUTE);
    expect(await bed.backups()).toEqual(["full 5"]);
  });

  it("makes backups without the permission to list unfinished ones", async () => {
    const bed = new TestBed();
    bed.store.sweep = () => Promise.reject(new BlobStoreError("s3://b", "AccessDenied"));
    bed.start("a");
    await bed.pass(30 * SECOND);
    expect(await bed.backups()).toEqual(["full 5"]);
    expect((await bed.status())?.last).toMatchObject({ revision: 5 });
  });

  it.each([
    ["waits for a member's hash after the state was read", 5.5 * MINUTE, HASH],
    ["makes a backup without a hash if the member takes too long", 9 * MINUTE, undefined],
  ])(
    "%s",
    async (_, hashMs, expected) => {
      const bed = new TestBed();
      bed.cluster.hashMs = hashMs;
      bed.start("a", { bytesPerSecondMax: 1 });
      await bed.pass(5 * MINUTE, 400);
      expect(await bed.backups()).toEqual([]);
      await bed.pass(2 * MINUTE, 400);
      expect((await bed.manifests()).map(({ hashKv }) => hashKv?.hash)).toEqual([expected]);
    },
    30_000,
  );

  it("reports a late backup once, and none after the next backup", async () => {
    const bed = new TestBed();
    const agent = bed.start("a", { lateAfterMs: 8 * MINUTE });
    await bed.pass(30 * SECOND);
    for (const member of [1n, 2n, 3n]) bed.cluster.unresponsive.add(member);
    await bed.pass(12 * MINUTE);
    expect(bed.events.filter((event) => event === "late")).toHaveLength(1);
    expect(agent.fault).toBeDefined();
    expect(bed.registry.text()).toContain("quorate_backup_late 1");
    bed.cluster.unresponsive.clear();
    await bed.pass(6 * MINUTE);
    expect(agent.fault).toBeUndefined();
  }, 30_000);

  it("makes backups in the right order although its clock was ahead for a day", async () => {
    const bed = new TestBed();
    const agent = bed.start("a", { retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } });
    await bed.pass(30 * SECOND);
    bed.aheadMs = 24 * 60 * MINUTE;
    bed.cluster.revision = 6;
    await bed.pass(6 * MINUTE);
    bed.aheadMs = 0;
    for (const revision of [7, 8]) {
      bed.cluster.revision = revision;
      await bed.pass(5 * MINUTE);
    }
    expect((await bed.backups()).at(-1)).toBe("incremental 8");
    expect((await bed.status())?.last).toMatchObject({ revision: 8 });
    expect(agent.fault).toBeUndefined();
    await agent.stop();
    bed.cluster.revision = 9;
    bed.start("again");
    await bed.pass(6 * MINUTE);
    expect((await bed.backups()).at(-1)).toBe("incremental 9");
  }, 60_000);

  it("reports a missing broker, and continues once it is back", async () => {
    const bed = new TestBed();
    const agent = bed.start("a", { lateAfterMs: 8 * MINUTE });
    await bed.pass(30 * SECOND);
    bed.network.disconnect("a");
    await bed.pass(9 * MINUTE);
    expect([agent.fault, agent.stallReason]).toEqual([
      expect.stringMatching(/^no backup for \d+ s/),
      expect.stringMatching(/^no connection to a broker for \d+ s/),
    ]);
    expect(bed.registry.text()).toContain("quorate_backup_late 1");
    bed.cluster.revision = 6;
    bed.network.reconnect("a");
    await bed.pass(2 * MINUTE);
    expect([agent.fault, agent.stallReason]).toEqual([undefined, undefined]);
    expect(await bed.backups()).toEqual(["full 5", "incremental 6"]);
  }, 60_000);

  it("keeps the member's state open while the store is slow", async () => {
    const bed = new TestBed();
    const write = bed.store.write.bind(bed.store);
    bed.store.write = (name, content) => write(name, bed.slowed(content, 40 * SECOND));
    bed.cluster.values = Array<number>(8).fill(2 ** 20);
    bed.start("a");
    await bed.pass(9 * MINUTE, 400);
    expect(await bed.backups()).toEqual(["full 5"]);
    expect(bed.cluster.opened.filter(({ since }) => since === 0)).toHaveLength(1);
  }, 60_000);

  it("needs as many store requests for a backup beside 10,000 others as beside three", async () => {
    const [few, year] = [await requestsOfBackup(3), await requestsOfBackup(10_000)];
    expect(few.filter((request) => request !== "list")).toEqual(["read", "write", "read", "write"]);
    expect(few.filter((request) => request === "list")).toHaveLength(5 * 3);
    expect(year).toEqual(few);
  }, 120_000);

  it.each([
    ["reports no late backup of an unchanged cluster", false],
    ["reports a late backup if no member answers", true],
  ])("%s after a start", async (_, isSilent) => {
    const bed = new TestBed();
    const first = bed.start("a");
    await bed.pass(30 * SECOND);
    await first.stop();
    await bed.pass(120 * MINUTE);
    if (isSilent) for (const member of [1n, 2n, 3n]) bed.cluster.unresponsive.add(member);
    const second = bed.start("a");
    await bed.pass(MINUTE);
    expect([second.fault !== undefined, bed.events.includes("late")]).toEqual([isSilent, isSilent]);
  });

  it("aborts the current backup when it is stopped, and leaves no partial data", async () => {
    const bed = new TestBed();
    const agent = bed.start("a", { bytesPerSecondMax: 1 });
    await bed.pass(5 * SECOND);
    const stopped = agent.stop();
    await bed.pass(2 * MINUTE);
    await stopped;
    expect(await bed.backups()).toEqual([]);
    for await (const { name } of bed.store.list("")) throw new Error(`left behind: ${name}`);
  });

  it("tells a client regularly that its request waits for another backup", async () => {
    const bed = new TestBed();
    bed.cluster.values = Array<number>(8).fill(2 ** 20);
    bed.start("a", { bytesPerSecondMax: 2 ** 14 });
    await bed.pass(10 * SECOND);
    const notices = bed.requestBackup(true);
    await bed.pass(5 * MINUTE, 400);
    expect(notices.length).toBeGreaterThanOrEqual(10);
    expect(new Set(notices.map((each) => each.kind === "progress" && each.phase))).toEqual(new Set(["wait"]));
  }, 30_000);

  it("makes a backup on request, and reports its progress", async () => {
    const bed = new TestBed();
    bed.start("a");
    await bed.pass(30 * SECOND);
    const notices = bed.requestBackup(true);
    await bed.pass(5 * SECOND);
    expect(notices.map(({ kind }) => kind)).toEqual(expect.arrayContaining(["progress", "made"]));
    expect(notices.at(-1)).toMatchObject({ kind: "made", backup: { kind: "full", revision: 5 } });
    const again = bed.requestBackup(false);
    await bed.pass(5 * SECOND);
    expect(again.at(-1)).toMatchObject({ kind: "nothing-new" });
  });
});

it.each([
  ["at the default rate", undefined, undefined, 8 << 20],
  ["without a limit, if that is asked for", undefined, 0, Infinity],
  ["at a lower rate, if that is asked for", 1 << 30, 1 << 20, 1 << 20],
  ["no faster than the user has allowed the agent", 8 << 20, 0, 8 << 20],
])(
  "a requested backup runs %s, and scheduled ones keep theirs",
  async (_what, bytesPerSecondMax, wanted, rate) => {
    let last: unknown;
    const counting = jest.spyOn(BytePacer.prototype, "charge").mockImplementation(function (this: object) {
      last = Reflect.get(this, "bytesPerSecond");
    });
    const lastRateIn = async (ms: number): Promise<unknown> => {
      last = undefined;
      await bed.pass(ms);
      return last;
    };
    const bed = new TestBed();
    bed.start("a", { bytesPerSecondMax });
    await bed.pass(30 * SECOND);
    bed.requestBackup(true, undefined, wanted);
    const requested = await lastRateIn(5 * SECOND);
    bed.cluster.revision += 1;
    const scheduled = await lastRateIn(6 * MINUTE);
    counting.mockRestore();

    expect([requested, scheduled]).toEqual([rate, bytesPerSecondMax ?? 8 << 20]);
  },
);

it("an agent with a replaced key makes a full backup, and keeps those of the old key", async () => {
  const bed = new TestBed();
  const keys = [1, 2].map((fill) => new BackupKey(Buffer.alloc(32, fill)));
  const agent = bed.start("a", {
    key: keys[0],
    retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
  });
  await bed.pass(MINUTE);
  agent.useKey(keys[1]!);
  await bed.pass(MINUTE);
  for (const key of keys) {
    const { manifests } = await new BackupRepository({ cluster: CLUSTER, key }, bed).list();
    expect(manifests).toMatchObject([{ kind: "full", encryption: { keyId: key.id } }]);
  }
});

it("an agent whose key file gets the former key back removes the backups of that key by its retention", async () => {
  const bed = new TestBed();
  const old = new BackupKey(Buffer.alloc(32, 1));
  const key = new BackupKey(Buffer.alloc(32, 2), [old]);
  const agent = bed.start("a", {
    key: old,
    retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
  });
  for (const next of [new BackupKey(Buffer.alloc(32, 2)), key]) {
    await bed.pass(MINUTE);
    agent.useKey(next);
  }
  bed.cluster.revision += 1;
  await bed.pass(6 * MINUTE);
  const { manifests, problems } = await new BackupRepository({ cluster: CLUSTER, key }, bed).list();
  expect(problems).toEqual([]);
  expect(manifests).toMatchObject(
    ["full", "incremental"].map((kind) => ({ kind, encryption: { keyId: key.id } })),
  );
});
