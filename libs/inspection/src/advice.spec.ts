import {
  alarmProblem,
  backupLagText,
  backupProblems,
  leaderlessCopyProblem,
  noLeaderProblem,
  unresponsiveMemberProblem,
} from "./advice";
import type { BackupFacts, MachineFacts, MemberOverview, MemberState } from "./overview";
import { getRemedyContext } from "./problems";

function listedAtOld(machine: Partial<MachineFacts>): MemberOverview[] {
  const state = { machine } as MemberState;
  return [{ id: "1", name: "m1", role: "follower", clientUrls: [], peerUrls: ["http://old:2380"], state }];
}

describe("a member without a leader", () => {
  it("is warned against recover if its data have run at another address", () => {
    const members = listedAtOld({ peerUrls: ["http://new:2380"], vacated: ["http://old:2380"] });
    expect(leaderlessCopyProblem(members)?.remedy).toMatch(
      /^Never run `quorate recover`.*--force-new-cluster/,
    );
  });

  it("gets no such warning at the address in the list", () => {
    const members = listedAtOld({ peerUrls: ["http://old:2380"], vacated: ["http://other:2380"] });
    expect(leaderlessCopyProblem(members)).toBeUndefined();
  });
});

describe("a restored cluster of raft-nodes without client URLs", () => {
  const silent = { id: "2", name: "m2", role: "follower", clientUrls: [], peerUrls: [] } as const;
  const restored = (awaitedMembers: string[]): MemberOverview[] => [
    ...listedAtOld({ restoredRevision: 7, awaitedMembers, settings: {}, lastEntry: { term: 1, index: 9 } }),
    silent,
  ];
  const adviceFor = (members: MemberOverview[]): string =>
    unresponsiveMemberProblem(silent, getRemedyContext({ members, time: 0, alarms: [] }), 0).remedy;

  it("protects the directory of a member only until that has taken part", () => {
    expect(adviceFor(restored(["2"]))).toMatch(/^Start m2.*Leave the data directory of m2/);
    expect(adviceFor(restored([]))).not.toContain("restored");
  });

  it("speaks of a quorum loss once it has had a leader", () => {
    expect(noLeaderProblem(restored(["2"])).action?.kind).toBe("restore-majority");
  });

  it("asks for the empty members that a lone restored one needs", () => {
    expect(noLeaderProblem(restored(["1", "2"])).remedy).toMatch(
      /^Start m2 .*Empty data directories will do/,
    );
  });
});

describe("backups", () => {
  const sound: BackupFacts = {
    target: "/backups",
    late: false,
    continuous: false,
    lagMs: 0,
    last: { revision: 7, createdAt: 0, bytes: 1 },
    lastVerification: { at: 1, hasPassed: true },
    histories: { own: "a-1", foreign: [] },
  };
  const problems = (more: Partial<BackupFacts>) => backupProblems({ ...sound, ...more });
  const texts = (more: Partial<BackupFacts>): string[] => problems(more).map(({ text }) => text);
  const unconfirmed = "no member answers";

  it("get no warning if all is well, or if the agent doesn't tell", () => {
    expect(texts({})).toEqual([]);
    expect(texts({ unusable: { count: 0, newest: "" } })).toEqual([]);
    expect(texts({ lagMs: undefined, lastVerification: undefined, histories: undefined })).toEqual([]);
  });

  it.each([true, false])("get a warning at once if they are unconfirmed (continuous: %s)", (continuous) => {
    expect(problems({ continuous, unconfirmed: "Cannot use /backups: it is full." })).toMatchObject([
      { state: "warning", text: "they are unconfirmed: Cannot use /backups: it is full" },
    ]);
  });

  it("are an error if their target has lost them", () => {
    expect(problems({ unconfirmed, loss: "they are gone" })).toMatchObject([
      { state: "error", remedy: expect.stringContaining("--begin-anew") as string },
    ]);
  });

  it("aren't said to have every write while they are unconfirmed", () => {
    expect(backupLagText({ ...sound, unconfirmed })).toBeUndefined();
    expect(backupLagText({ ...sound, unconfirmed, lagMs: 5000 })).toBe(
      "the writes of the last 5 s may not be backed up",
    );
  });

  it("don't blame an earlier failure while the agent knows the present cause", () => {
    const late = { late: true, lastFailure: { reason: "no space" } };
    expect(texts(late)).toEqual(["the last one is too old: no space"]);
    expect(texts({ ...late, unconfirmed })).toEqual([
      "they are unconfirmed: no member answers",
      "the last one is too old",
    ]);
  });

  it("get a warning if the last verification failed", () => {
    expect(problems({ lastVerification: { at: 1, hasPassed: false } })).toMatchObject([
      { state: "warning", text: "the last verification failed" },
    ]);
  });

  it.each([
    [["b-2"], "another cluster with the same name (history b-2)"],
    [["b-2", "c-3"], "other clusters with the same name (histories b-2, c-3)"],
  ])("get a warning that names this cluster's history and %j", (foreign, others) => {
    expect(problems({ histories: { own: "a-1", foreign } })).toMatchObject([
      {
        state: "warning",
        text: `/backups also has backups of ${others}. This cluster's history is a-1`,
        remedy: expect.stringMatching(
          /emptied disk.*own target or prefix.*`quorate backup prune --remove-history ID`/,
        ),
      },
    ]);
  });

  it.each([
    [1, "1 backup in /backups is corrupt, incomplete or unreadable: full-1"],
    [3, "3 backups in /backups are corrupt, incomplete or unreadable. The newest of them is full-1"],
  ])("get a warning if %d of them can't be used", (count, text) => {
    expect(problems({ unusable: { count, newest: "full-1" } })).toMatchObject([
      { state: "warning", text, remedy: expect.stringContaining("`quorate backup list`") },
    ]);
  });
});

it("the alarm CORRUPT for member 0 advises a removal, because no machine has that member", () => {
  expect(alarmProblem("CORRUPT", "0").remedy).toContain("quorate member remove");
  expect(alarmProblem("CORRUPT", "a0").remedy).toContain("quorate member recover");
});
