import { ANY_MARK, KEEP_GRACE_MS, withLossConfirmed } from "@quorate/lineage";
import {
  FAILED_OVER,
  FENCED,
  successorServerInfo,
  NEW_LINEAGE,
  SUCCESSOR_RECOVERY_ID,
  FOLLOWER_INTENT,
  OUTLIVING_LINEAGE,
  REPLACED_ANCESTOR,
} from "../../testing/recovered-cluster";
import {
  queryStep,
  dataUpTo,
  FORK,
  serverInfo,
  IDENTITY,
  decideNext,
  REPLACED_AT,
  retiredDirectory,
  USED_RECORD,
  successorWithMark,
  usedDirectoryWith,
} from "../../testing/starting-member";
import type { OwnData } from "../inputs";
import type { MemberRecord } from "../record";

describe("a member of a replaced cluster", () => {
  const serverInfos = [successorWithMark(5)];
  const late = { ...dataUpTo(12), lastSawLeaderAt: REPLACED_AT + 1, lastWriteAt: REPLACED_AT + 1 };

  it("measures its data before it gives way", () => {
    expect(decideNext({}, {}, { serverInfos, ownData: undefined })).toEqual(
      queryStep("ownData", { fork: FORK }),
    );
  });

  it.each([
    [10, undefined],
    [12, { fromRevision: 7, toRevision: 8 }],
  ])(
    "gives way to a recovered cluster, and notes what its log up to %i has beyond the fork",
    (index, extraWrites) => {
      expect(
        decideNext({}, {}, { serverInfos: [successorWithMark(5)], ownData: dataUpTo(index) }),
      ).toMatchObject({
        kind: "write",
        record: { retirement: { state: "replaced", extraWrites }, addresses: { rejoin: ["http://m2"] } },
      });
    },
  );

  it("reports data that it can't read when it gives way", () => {
    const step = decideNext({}, {}, { serverInfos: [successorWithMark(5)], ownData: "unreadable" });
    expect(step).toHaveProperty("record.retirement.extraWrites", {});
  });

  it("reports its writes if it gives way to a backup that may be of another cluster", () => {
    const step = decideNext(
      {},
      {},
      { serverInfos: [successorWithMark(ANY_MARK)], ownData: { ...dataUpTo(10), fork: undefined } },
    );
    expect(step).toHaveProperty("record.retirement.extraWrites", { fromRevision: undefined, toRevision: 6 });
  });

  it("goes by a peer that knows the fork", () => {
    const vague = serverInfo("m3", { ancestors: [{ clusterId: 8n, mark: 5 }] });
    for (const both of [
      [vague, ...serverInfos],
      [...serverInfos, vague],
    ])
      expect(decideNext({}, {}, { serverInfos: both })).toHaveProperty("record.retirement", {
        state: "replaced",
        clusterId: 8n,
      });
  });

  it("keeps later writes also if the new cluster was made from another ancestor", () => {
    const forkless = serverInfo("m3", { ancestors: [{ clusterId: 8n, mark: 5, replacedAt: REPLACED_AT }] });
    const ownData = { ...late, fork: undefined };
    expect(decideNext({}, {}, { serverInfos: [forkless], ownData })).toHaveProperty(
      "record.splitBrain.state",
      "fenced",
    );
    const early = { ...ownData, lastWriteAt: REPLACED_AT };
    expect(decideNext({}, {}, { serverInfos: [forkless], ownData: early })).toHaveProperty(
      "record.retirement.state",
      "replaced",
    );
  });

  it("gives way with later writes if its data are retired, and keeps the first note of them", () => {
    const extraWrites = { fromRevision: 3, toRevision: 8 };
    expect(
      decideNext({}, retiredDirectory("diverged", { extraWrites }), { serverInfos, ownData: late }),
    ).toHaveProperty("record.retirement", {
      state: "replaced",
      clusterId: 8n,
      extraWrites,
    });
  });

  it("keeps the writes that it has taken on older disks since the recovery, or reports them", () => {
    const record = (ownData: OwnData) => decideNext({}, {}, { serverInfos, ownData });
    expect(record({ ...late, revision: 4 })).toHaveProperty("record.splitBrain.state", "fenced");
    const short = { ...dataUpTo(9), lastSawLeaderAt: REPLACED_AT + 1, revision: 4 };
    expect(record(short)).toHaveProperty("record.retirement.extraWrites", { toRevision: 4 });
    for (const ownData of [
      { ...short, lastSawLeaderAt: REPLACED_AT },
      { ...short, ...dataUpTo(10) },
    ])
      expect(record(ownData)).toHaveProperty("record.retirement", { state: "replaced", clusterId: 8n });
  });

  it("gives way if the successor has all its entries, whatever the clocks say", () => {
    const ownData = { ...dataUpTo(10), lastSawLeaderAt: REPLACED_AT + 1, revision: 8 };
    expect(decideNext({}, {}, { serverInfos, ownData })).toHaveProperty(
      "record.retirement.state",
      "replaced",
    );
  });
});

describe("a starting member of a predecessor", () => {
  const late = { ...dataUpTo(12), lastWriteAt: REPLACED_AT + 1 };
  const met = (ownData: OwnData, record: Partial<MemberRecord> = {}, lineage = NEW_LINEAGE) =>
    decideNext({}, usedDirectoryWith(record), { serverInfos: [successorServerInfo(lineage)], ownData });

  it.each([9, 10])("follows with its data if its log ends at %i, within the successor's", (index) => {
    expect(met(dataUpTo(index))).toHaveProperty("record.recovery", {
      state: "applying",
      order: {
        lineage: NEW_LINEAGE,
        isSource: false,
        formerPeers: ["http://m2"],
        mayBeUnlisted: true,
      },
      next: "none",
    });
  });

  it("quarantines the writes up to the order, and names them", () => {
    expect(met({ ...late, lastWriteAt: REPLACED_AT })).toHaveProperty("record.retirement.extraWrites", {
      fromRevision: 7,
      toRevision: 8,
    });
  });

  it("outlives the successor with a later write, and then runs", () => {
    expect(met(late)).toEqual({ kind: "write", record: { ...USED_RECORD, lineage: OUTLIVING_LINEAGE } });
    expect(met(late, { lineage: OUTLIVING_LINEAGE }).kind).toBe("run");
  });

  it("is fenced if the successor has begun with entries that it lacks", () => {
    expect(met({ ...late, lacksFork: true })).toHaveProperty("record.splitBrain", FENCED);
    expect(met(late, { splitBrain: FENCED }).kind).toBe("run");
  });

  it("gives up the writes that --keep has confirmed, and stays fenced for later ones", () => {
    const kept = withLossConfirmed(NEW_LINEAGE, REPLACED_ANCESTOR, 9000);
    const until = 9000 + KEEP_GRACE_MS;
    const after = (wroteAt: number, splitBrain = FENCED) =>
      met({ ...late, lastWriteAt: wroteAt }, { splitBrain }, kept);
    expect(after(until)).toHaveProperty("record.retirement.state", "replaced");
    const splitBrain = { ...FENCED, otherSide: { ...FENCED.otherSide, orderedAt: until } };
    expect(after(until + 1)).toHaveProperty("record.splitBrain", splitBrain);
    expect(after(until + 1, splitBrain).kind).toBe("run");
  });
});

describe("a member that hears of a failover", () => {
  const stepWith = (index: number, isLearner: boolean, ancestors = [FAILED_OVER]) =>
    decideNext(
      {},
      {},
      {
        serverInfos: [serverInfo("m2", { brokerCluster: "c~19", ancestors })],
        ownData: { ...dataUpTo(index), isLearner, lastWriteAt: 4000 },
      },
    );

  it.each([9, 10])("keeps the log of a learner that ends at entry %i", (index) => {
    expect(stepWith(index, true)).toMatchObject({
      record: { recovery: { state: "applying", order: FOLLOWER_INTENT } },
    });
  });

  it("retires and reports a log that passes the fork", () => {
    expect(stepWith(12, true)).toMatchObject({
      record: { retirement: { extraWrites: { fromRevision: 7, toRevision: 8 } } },
    });
  });

  it("retires a log that the successor has begun anew", () => {
    expect(stepWith(10, true, [{ clusterId: 7n }, FAILED_OVER])).toMatchObject({
      record: { retirement: { state: "replaced" } },
    });
  });
});

describe("a starting member of a successor that is outlived", () => {
  const identity = { ...IDENTITY, clusterId: 9n };
  const cancellation = { state: "checking", predecessorUrls: ["http://m3"] } as const;
  const started = (isUnused: boolean) =>
    decideNext({}, usedDirectoryWith({ identity, lineage: NEW_LINEAGE, cancellation }), {
      ownData: { ...dataUpTo(12), isUnused },
    });

  it("goes back if its data show no write", () => {
    expect(started(true)).toMatchObject({
      record: {
        retirement: { state: "replaced" },
        addresses: { rejoin: ["http://m3"] },
        cancellation: { state: "cancelled", recovery: SUCCESSOR_RECOVERY_ID },
      },
    });
  });

  it("stays if a write has come before it stopped", () => {
    expect(started(false)).toEqual({
      kind: "write",
      record: { ...USED_RECORD, identity, lineage: NEW_LINEAGE, cancellation: { state: "ruled-out" } },
    });
  });
});
