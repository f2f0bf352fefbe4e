import {
  advised,
  queryStep,
  CORRUPTION,
  dataUpTo,
  GRANTED,
  LEADER,
  LINEAGE,
  next,
  RAFT_NODE,
  retired,
  RUN,
  says,
  usedBy,
} from "../../testing/starting-member";
import type { DiskState } from "../facts";
import { ACTIVE_RECORD } from "../record";

describe("a member that must not vote with its data", () => {
  const rolledBack = retired("rolled-back");

  it("says how to replace it", () => {
    expect(advised({}, rolledBack)).toMatchObject({
      kind: "refuse",
      reason: { kind: "retired", memberId: 1n },
      remedy: { kind: "replace-member", id: "1" },
    });
  });

  it.each([rolledBack, { corruption: CORRUPTION }])("heals only once a leader would admit it", (directory) => {
    expect(advised({ autoHeal: true }, directory)).toMatchObject({
      kind: "wait",
      reason: { kind: "admission", delay: { kind: "no-leader", seesOtherLeader: false } },
      remedy: { kind: "restore-majority" },
    });
    expect(next({ autoHeal: true }, directory, GRANTED)).toMatchObject({ kind: "quarantine", part: "data" });
  });

  it("doesn't ask the leader of another cluster", () => {
    const notices = [{ ...LEADER, lineage: { ...LINEAGE, mark: 6 } }];
    expect(advised({ autoHeal: true }, rolledBack, { ...GRANTED, notices })).toMatchObject({
      kind: "wait",
      reason: { kind: "admission", delay: { kind: "no-leader", seesOtherLeader: true } },
      remedy: { kind: "choose-cluster" },
    });
  });

  it("first notes the writes that the leader lacks", () => {
    const heard = { ...GRANTED, dryRun: { ...GRANTED.dryRun, lacksEntry: true } };
    expect(next({ autoHeal: true }, rolledBack, heard)).toMatchObject({
      record: { retirement: { extraWrites: { toRevision: 6 } } },
    });
  });

  it("never quarantines the only copy", () => {
    const corruption = { ...CORRUPTION, isOnlyCopy: true };
    expect(advised({ autoHeal: true }, { corruption }, GRANTED)).toMatchObject({
      kind: "refuse",
      reason: { kind: "corrupt" },
      code: "fenced",
    });
  });
});

describe("healing", () => {
  const heal = { autoHeal: true };
  const state = { corruption: { ...CORRUPTION, part: "state", why: "bad block" } } as const;
  const lost = { contents: "log-lost" } as const;

  it("fetches a corrupt state again without asking a leader, once there is room", () => {
    expect(next(heal, state, { room: undefined })).toEqual(queryStep("room", { part: "state" }));
    expect(advised(heal, state, { room: { hindrance: "full" } })).toMatchObject({
      kind: "wait",
      reason: { kind: "no-room", hindrance: "full" },
      ...says(/full/),
    });
    expect(advised(heal, state)).toMatchObject({
      part: "state",
      warning: { kind: "state-quarantined", unfitness: { kind: "corrupt", why: "bad block" } },
      ...says(/bad block/),
    });
  });

  it.each<[string, Partial<DiskState>, bigint | undefined]>([
    ["a corrupt log", { corruption: { ...CORRUPTION, memberId: 4n } }, 4n],
    ["a corrupt state without its log", { ...state, ...lost }, 1n],
    ["a corrupt state of retired data", { ...state, ...retired("rolled-back") }, 1n],
    ["retired data", retired("removed"), 1n],
    ["a lost log", lost, undefined],
  ])("asks the leader before it gives up %s", (_, directory, formerId) => {
    const request = { id: 77n, formerId, clusterId: 8n, committed: dataUpTo(10).committed };
    expect(next(heal, directory, { notices: [LEADER] })).toMatchObject(queryStep("dryRun", { request }));
  });

  it("measures only retired data, and notes the writes of diverged ones once", () => {
    expect(next(heal, retired("diverged", { fromIndex: 9 }), { ownData: undefined })).toEqual(
      queryStep("ownData", { fromIndex: 9 }),
    );
    expect(next(heal, { corruption: CORRUPTION }, { ...GRANTED, ownData: undefined }).kind).toBe(
      "quarantine",
    );
    const extraWrites = { fromRevision: 5, toRevision: 6 };
    const ownData = { ...dataUpTo(10), fromRevision: 5 };
    expect(next(heal, retired("diverged"), { ownData })).toHaveProperty(
      "record.retirement.extraWrites",
      extraWrites,
    );
    expect(next(heal, retired("diverged"), { ownData: "unreadable" })).toHaveProperty(
      "record.retirement.extraWrites",
      {},
    );
    expect(next(heal, retired("diverged", { extraWrites }), GRANTED).kind).toBe("quarantine");
  });

  it("says why it waits", () => {
    expect(advised(heal, lost)).toMatchObject({
      reason: { kind: "admission", delay: { kind: "no-leader" }, unfitness: { kind: "log-lost" } },
      ...says(/sees no leader.*its log is gone$/),
    });
  });

  it.each(["refused", "expired"])("ends, and keeps the data, if the verdict is %s", (kind) => {
    const heard = { notices: [LEADER], dryRun: { kind, why: "no" } };
    expect(advised(heal, { corruption: { ...CORRUPTION, why: "a bad block" } }, heard)).toMatchObject({
      reason: {
        kind: "healing-refused",
        verdict: { kind, why: "no" },
        unfitness: { kind: "corrupt", why: "a bad block" },
      },
      code: "fenced",
      text: expect.stringMatching(
        /^Cannot heal: no\. Its data are kept: a bad block\. Keep this directory [^.]+\.$/,
      ),
    });
    expect(advised(heal, lost, heard)).toMatchObject({
      reason: { kind: "healing-refused", unfitness: { kind: "log-lost" } },
      ...says(/data are kept: its log is gone/),
    });
  });

  it("first notes that the member has run, and drops the addresses that it must not call", () => {
    const unrun = { ...usedBy({ hasRun: false }), corruption: CORRUPTION };
    expect(next(heal, unrun, GRANTED)).toEqual({ kind: "write", record: RUN });
    const network = { cluster: "c", brokerCluster: "c", ancestors: [], peers: [], avoided: ["http://m3"] };
    const moved = { ...usedBy({ peers: ["http://m2", "http://m3"] }), corruption: CORRUPTION };
    expect(next(heal, moved, GRANTED, { network })).toEqual({ kind: "write", record: RUN });
  });

  it("is refused without --auto-heal, with the advice for each kind of corruption", () => {
    const remedy = { kind: "replace-member", id: "1" };
    expect(advised({}, { corruption: CORRUPTION })).toMatchObject({
      reason: { kind: "corrupt" },
      code: "fenced",
      text: "Cannot start: damaged",
    });
    expect(advised({}, lost)).toMatchObject({
      reason: { kind: "log-lost", memberId: 1n },
      remedy,
      ...says(/its log in raft. is gone/),
    });
    expect(advised({}, { ...lost, record: ACTIVE_RECORD })).toMatchObject({
      kind: "refuse",
      reason: { kind: "log-lost", memberId: undefined },
      remedy: undefined,
    });
    expect(advised({}, { contents: "empty" })).toMatchObject({
      reason: { kind: "emptied", memberId: 1n },
      remedy,
      ...says(/is empty/),
    });
    expect(advised({}, retired("diverged", { extraWrites: {} }))).toMatchObject({
      reason: { kind: "retired", retirement: { state: "diverged", extraWrites: {} } },
      ...says(/cp -a dir .*`quorate recover`/),
    });
    expect(advised(RAFT_NODE, retired("removed"))).toMatchObject({
      reason: { kind: "retired", retirement: { state: "removed" } },
      ...says(/they are\. It must not.*`quorate recover`/),
    });
  });
});
