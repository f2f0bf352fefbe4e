import {
  nextStepWithAdvice,
  queryStep,
  CORRUPTION,
  dataUpTo,
  GRANTED,
  LEADER,
  LINEAGE,
  decideNext,
  RAFT_NODE,
  retiredDirectory,
  USED_RECORD,
  matchesText,
  directoryUsedBy,
} from "../../testing/starting-member";
import type { DiskState } from "../inputs";
import { ACTIVE_RECORD } from "../record";

describe("a member that must not vote with its data", () => {
  const rolledBack = retiredDirectory("rolled-back");

  it("says how to replace it", () => {
    expect(nextStepWithAdvice({}, rolledBack)).toMatchObject({
      kind: "refuse",
      reason: { kind: "retired", memberId: 1n },
      remedy: { kind: "replace-member", id: "1" },
    });
  });

  it.each([rolledBack, { corruption: CORRUPTION }])(
    "heals only once a leader would admit it",
    (directory) => {
      expect(nextStepWithAdvice({ autoHeal: true }, directory)).toMatchObject({
        kind: "wait",
        reason: { kind: "admission", delay: { kind: "no-leader", seesOtherLeader: false } },
        remedy: { kind: "restore-majority" },
      });
      expect(decideNext({ autoHeal: true }, directory, GRANTED)).toMatchObject({
        kind: "quarantine",
        part: "data",
      });
    },
  );

  it("doesn't ask the leader of another cluster", () => {
    const notices = [{ ...LEADER, lineage: { ...LINEAGE, mark: 6 } }];
    expect(nextStepWithAdvice({ autoHeal: true }, rolledBack, { ...GRANTED, notices })).toMatchObject({
      kind: "wait",
      reason: { kind: "admission", delay: { kind: "no-leader", seesOtherLeader: true } },
      remedy: { kind: "choose-cluster" },
    });
  });

  it("first notes the writes that the leader lacks", () => {
    const heard = { ...GRANTED, dryRun: { ...GRANTED.dryRun, lacksEntry: true } };
    expect(decideNext({ autoHeal: true }, rolledBack, heard)).toMatchObject({
      record: { retirement: { extraWrites: { toRevision: 6 } } },
    });
  });

  it("never quarantines the only copy", () => {
    const corruption = { ...CORRUPTION, isOnlyCopy: true };
    expect(nextStepWithAdvice({ autoHeal: true }, { corruption }, GRANTED)).toMatchObject({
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
    expect(decideNext(heal, state, { diskSpace: undefined })).toEqual(
      queryStep("diskSpace", { part: "state" }),
    );
    expect(nextStepWithAdvice(heal, state, { diskSpace: { problem: "full" } })).toMatchObject({
      kind: "wait",
      reason: { kind: "no-room", problem: "full" },
      ...matchesText(/full/),
    });
    expect(nextStepWithAdvice(heal, state)).toMatchObject({
      part: "state",
      warning: { kind: "state-quarantined", dataProblem: { kind: "corrupt", why: "bad block" } },
      ...matchesText(/bad block/),
    });
  });

  it.each<[string, Partial<DiskState>, bigint | undefined]>([
    ["a corrupt log", { corruption: { ...CORRUPTION, memberId: 4n } }, 4n],
    ["a corrupt state without its log", { ...state, ...lost }, 1n],
    ["a corrupt state of retired data", { ...state, ...retiredDirectory("rolled-back") }, 1n],
    ["retired data", retiredDirectory("removed"), 1n],
    ["a lost log", lost, undefined],
  ])("asks the leader before it gives up %s", (_, directory, formerId) => {
    const request = { id: 77n, formerId, clusterId: 8n, committed: dataUpTo(10).committed };
    expect(decideNext(heal, directory, { notices: [LEADER] })).toMatchObject(
      queryStep("dryRun", { request }),
    );
  });

  it("measures only retired data, and notes the writes of diverged ones once", () => {
    expect(decideNext(heal, retiredDirectory("diverged", { fromIndex: 9 }), { ownData: undefined })).toEqual(
      queryStep("ownData", { fromIndex: 9 }),
    );
    expect(decideNext(heal, { corruption: CORRUPTION }, { ...GRANTED, ownData: undefined }).kind).toBe(
      "quarantine",
    );
    const extraWrites = { fromRevision: 5, toRevision: 6 };
    const ownData = { ...dataUpTo(10), fromRevision: 5 };
    expect(decideNext(heal, retiredDirectory("diverged"), { ownData })).toHaveProperty(
      "record.retirement.extraWrites",
      extraWrites,
    );
    expect(decideNext(heal, retiredDirectory("diverged"), { ownData: "unreadable" })).toHaveProperty(
      "record.retirement.extraWrites",
      {},
    );
    expect(decideNext(heal, retiredDirectory("diverged", { extraWrites }), GRANTED).kind).toBe("quarantine");
  });

  it("says why it waits", () => {
    expect(nextStepWithAdvice(heal, lost)).toMatchObject({
      reason: { kind: "admission", delay: { kind: "no-leader" }, dataProblem: { kind: "log-lost" } },
      ...matchesText(/sees no leader.*its log is gone$/),
    });
  });

  it.each(["refused", "expired"])("ends, and keeps the data, if the verdict is %s", (kind) => {
    const heard = { notices: [LEADER], dryRun: { kind, why: "no" } };
    expect(
      nextStepWithAdvice(heal, { corruption: { ...CORRUPTION, why: "a bad block" } }, heard),
    ).toMatchObject({
      reason: {
        kind: "healing-refused",
        verdict: { kind, why: "no" },
        dataProblem: { kind: "corrupt", why: "a bad block" },
      },
      code: "fenced",
      text: expect.stringMatching(
        /^Cannot heal: no\. Its data are kept: a bad block\. Keep this directory [^.]+\.$/,
      ),
    });
    expect(nextStepWithAdvice(heal, lost, heard)).toMatchObject({
      reason: { kind: "healing-refused", dataProblem: { kind: "log-lost" } },
      ...matchesText(/data are kept: its log is gone/),
    });
  });

  it("first notes that the member has run, and drops the addresses that it must not call", () => {
    const unrun = { ...directoryUsedBy({ hasRun: false }), corruption: CORRUPTION };
    expect(decideNext(heal, unrun, GRANTED)).toEqual({ kind: "write", record: USED_RECORD });
    const network = {
      cluster: "c",
      brokerCluster: "c",
      ancestors: [],
      peers: [],
      blockedUrls: ["http://m3"],
    };
    const moved = { ...directoryUsedBy({ peers: ["http://m2", "http://m3"] }), corruption: CORRUPTION };
    expect(decideNext(heal, moved, GRANTED, { network })).toEqual({ kind: "write", record: USED_RECORD });
  });

  it("is refused without --auto-heal, with the advice for each kind of corruption", () => {
    const remedy = { kind: "replace-member", id: "1" };
    expect(nextStepWithAdvice({}, { corruption: CORRUPTION })).toMatchObject({
      reason: { kind: "corrupt" },
      code: "fenced",
      text: "Cannot start: damaged",
    });
    expect(nextStepWithAdvice({}, lost)).toMatchObject({
      reason: { kind: "log-lost", memberId: 1n },
      remedy,
      ...matchesText(/its log in raft. is gone/),
    });
    expect(nextStepWithAdvice({}, { ...lost, record: ACTIVE_RECORD })).toMatchObject({
      kind: "refuse",
      reason: { kind: "log-lost", memberId: undefined },
      remedy: undefined,
    });
    expect(nextStepWithAdvice({}, { contents: "empty" })).toMatchObject({
      reason: { kind: "emptied", memberId: 1n },
      remedy,
      ...matchesText(/is empty/),
    });
    expect(nextStepWithAdvice({}, retiredDirectory("diverged", { extraWrites: {} }))).toMatchObject({
      reason: { kind: "retired", retirement: { state: "diverged", extraWrites: {} } },
      ...matchesText(/cp -a dir .*`quorate recover`/),
    });
    expect(nextStepWithAdvice(RAFT_NODE, retiredDirectory("removed"))).toMatchObject({
      reason: { kind: "retired", retirement: { state: "removed" } },
      ...matchesText(/they are\. It must not.*`quorate recover`/),
    });
  });
});
