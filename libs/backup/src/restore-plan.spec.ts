import { sampleBranch, minutes, sampleTarget } from "../testing/sample-histories";
import { BackupKeyError } from "./errors";
import type { RememberedBackup, TargetEvidence } from "./restore-doubts";
import { HistoryChoiceError, planRestore, PointUnavailableError, type RestoreRequest } from "./restore-plan";

function outcome(
  target: TargetEvidence,
  wish: Partial<RestoreRequest> = {},
  ...known: RememberedBackup[]
): string {
  try {
    const { history, point } = planRestore(target, { target: "newest", ...wish }, known);
    return `${history.id} ${point.revision}`;
  } catch (error) {
    if (error instanceof HistoryChoiceError) return "choose";
    if (error instanceof PointUnavailableError)
      return ["offer", ...error.alternatives.map(({ point }) => point.revision)].join(" ");
    throw error;
  }
}

const A = { clusterId: 0xan };
const ofA = sampleBranch(A);
const [old, full] = [ofA(10, 0), ofA(20, 5)];
const next = ofA(30, 10, full);
const all = [old, full, next];
const at = (minute: number) => ({ target: { time: minutes(minute) } });

describe("the plan of a restore", () => {
  it("needs a choice between clusters that ran at the same time, except for a named backup", () => {
    const target = sampleTarget([...all, sampleBranch({ clusterId: 0xbn })(25, 7)]);
    for (const wish of [{}, at(1), { target: { revision: 25 } }])
      expect(outcome(target, wish)).toBe("choose");
    expect(outcome(target, { history: "b" })).toBe("b 25");
    expect(outcome(target, { history: "a", target: { revision: 25 } })).toBe("a 25");
    expect(outcome(target, { target: { backup: full.id } })).toBe("a 20");
    expect(outcome(target, { history: "c" })).toBe("choose");
  });

  it("needs a choice between unrelated clusters that ran one after the other, unless only one has the state", () => {
    const target = sampleTarget([...all, sampleBranch({ clusterId: 0xbn })(20, 15)]);
    const wishes = [
      {},
      { target: { revision: 20 } },
      { target: { revision: 30 } },
      at(10),
      at(15),
      { history: "b" },
    ];
    expect(wishes.map((wish) => outcome(target, wish))).toEqual([
      "choose",
      "choose",
      "a 30",
      "a 30",
      "b 20",
      "b 20",
    ]);
  });

  it("gives an abandoned history only for its own time, or for a revision that only it has", () => {
    const back = sampleBranch(A, { rollbacks: 1, forks: [{ rollbacks: 0, index: 10, revision: 10 }] });
    const target = sampleTarget([...all, back(20, 15)]);
    const wishes = [
      {},
      at(15),
      { target: { revision: 20 } },
      at(10),
      { target: { revision: 30 } },
      { history: "a" },
    ];
    expect(wishes.map((wish) => outcome(target, wish))).toEqual([
      ...["a-r1 20", "a-r1 20", "a-r1 20"],
      ...["a 30", "a 30", "a 30"],
    ]);
  });

  it("doesn't fall back to an abandoned history if the own backups of that time were removed", () => {
    const pruned = sampleBranch(A, { rollbacks: 1, since: minutes(15) })(50, 60);
    expect(outcome(sampleTarget([...all, pruned]), at(30))).toBe("offer 50");
  });

  it("refuses a revision that a history has used again but has no backup of", () => {
    const back = sampleBranch(A, { rollbacks: 1, forks: [{ rollbacks: 0, index: 10, revision: 10 }] });
    const [target, wish] = [sampleTarget([...all, back(40, 15)]), { target: { revision: 25 } }];
    expect(outcome(target, wish)).toBe("offer 10 40");
    expect(outcome(target, { ...wish, history: "a" })).toBe("a 25");
  });

  it("takes a revision from the source of a restore only if the restored cluster has jumped over it", () => {
    const restored = (hasJumped: boolean) => {
      const origin = { clusterId: A.clusterId, index: 10, revision: 10, hasJumped };
      return sampleTarget([...all, sampleBranch({ clusterId: 0xbn, ancestors: [], origin })(5000, 15)]);
    };
    const wish = { target: { revision: 25 } };
    expect(outcome(restored(true), wish)).toBe("a 25");
    expect(outcome(restored(false), wish)).toMatch(/^offer/);
  });

  it("isn't held up by a backup of which only the lineage can't be read", () => {
    const later = ofA(15, 60);
    const { problems } = sampleTarget([], [], [later]);
    expect(outcome({ ...sampleTarget([...all, later]), problems })).toBe("a 30");
  });

  it("doesn't take the backup of a member without a leader for the newest revision of its time", () => {
    const stale = { ...ofA(30, 20), isLeaderless: true };
    const target = sampleTarget([...all, stale, ofA(50, 30)]);
    expect([outcome(target, at(15)), outcome(target, at(20))]).toEqual(["offer 30 50", "offer 30 50"]);
  });

  it("is spoiled only by what it needs, and then offers the newest state that is left", () => {
    expect(outcome(sampleTarget(all, [old]))).toBe("a 30");
    expect(outcome(sampleTarget(all, [], [old]))).toBe("a 30");
    expect(outcome(sampleTarget(all, [next]))).toBe("offer 20");
    expect(outcome(sampleTarget(all, [full]))).toBe("offer 10");
    expect(outcome(sampleTarget(all, [], [next]))).toBe("offer 20");
    expect(outcome(sampleTarget(all, [], [full]))).toBe("offer 10");
    expect(outcome(sampleTarget(all, [], [next]), { target: { backup: full.id } })).toBe("a 20");
    expect(outcome(sampleTarget(all, [old, full]))).toBe("offer");
  });

  it("takes another chain to the same state, under the same id", () => {
    const again = ofA(30, 11);
    const { point } = planRestore(sampleTarget([...all, again], [again]), { target: "newest" });
    expect([point.id, point.chain]).toEqual([again.id, [full, next]]);
  });
});

describe("evidence of a later state", () => {
  const last = ofA(40, 15, next);
  const ofOtherKey = (unverified: typeof last): TargetEvidence => ({
    ...sampleTarget(all),
    problems: [{ id: unverified.id, error: new BackupKeyError(unverified.id, "another key"), unverified }],
  });

  it.each<[string, TargetEvidence, string]>([
    ["a backup in the middle is gone", sampleTarget([old, full, last]), "offer 20"],
    ["the newest manifest can't be read", sampleTarget([...all, last], [], [last]), "offer 30"],
    [
      "such a manifest is dated earlier, after a clock was set back",
      sampleTarget(all, [], [ofA(40, 1)]),
      "offer 30",
    ],
    ["such a manifest has the same revision", sampleTarget(all, [], [ofA(30, 12)]), "offer 30"],
    ["the newest manifest is gone", { ...sampleTarget(all), unfinished: [last.id] }, "offer 30"],
    [
      "later pieces are gone",
      { ...sampleTarget(all), emptyDirectories: [`${last.id.slice(0, 16)}-single-0`] },
      "offer 30",
    ],
    [
      "an earlier folder has got no piece",
      { ...sampleTarget(all), emptyDirectories: [`${old.id.slice(0, 16)}-single-0`] },
      "a 30",
    ],
    ["a later backup has another key", ofOtherKey(last), "offer 30"],
    ["a fuller cluster had another key", ofOtherKey(sampleBranch({ clusterId: 0xbn })(99, -5)), "offer 30"],
    [
      "an unrelated cluster had another key",
      ofOtherKey(sampleBranch({ clusterId: 0xbn })(5, -5)),
      "offer 30",
    ],
    ["only an older backup has another key", ofOtherKey(ofA(5, -5)), "a 30"],
    ["only an older manifest is gone", { ...sampleTarget(all), unfinished: [ofA(5, -5).id] }, "a 30"],
  ])("decides if %s", (_what, target, expected) => {
    expect(outcome(target)).toBe(expected);
    expect(outcome(target, { target: { backup: full.id } })).toBe("a 20");
  });

  it("comes from what agents and members remember", () => {
    const agent = "m2";
    const given = (known: RememberedBackup, wish = {}) => outcome(sampleTarget(all), wish, known);
    expect(given({ agent, revision: 30 })).toBe("a 30");
    expect(given({ agent, revision: 31 })).toBe("offer 30");
    expect(given({ agent, revision: 31 }, { history: "a" })).toBe("offer 30");
    expect(given({ agent, revision: 30, createdAt: minutes(11) })).toBe("offer 30");
    expect(given({ agent, revision: 3, history: "b" })).toBe("offer 30");
    expect(given({ agent, revision: 3, history: "b" }, { history: "a" })).toBe("a 30");
    expect(given({ agent, revision: 31 }, { target: { revision: 20 } })).toBe("a 20");
  });

  it("isn't hidden by the higher revisions of another history", () => {
    const ofB = sampleBranch({ clusterId: 0xbn });
    const target = sampleTarget([...all, ofB(99, 1)], [], [ofB(98, 0)]);
    expect(outcome(target, { history: "a" }, { agent: "m2", revision: 31, history: "a" })).toBe("offer 30");
  });

  it("is no backup that the running agent hasn't finished", () => {
    const known = { agent: "m1", revision: 30, createdAt: next.createdAt };
    expect(outcome({ ...sampleTarget(all), unfinished: [last.id] }, {}, known)).toBe("a 30");
    const finished = { ...known, revision: 40, createdAt: last.createdAt };
    expect(outcome({ ...sampleTarget(all), unfinished: [last.id] }, {}, finished)).toBe("offer 30");
  });
});

describe("a restore to a time", () => {
  const marks = [
    { time: minutes(12), revision: 30 },
    { time: minutes(12) + 1000, revision: 35 },
  ];
  const target = sampleTarget([...all, { ...ofA(40, 15, next), marks }]);

  it.each([
    ["while nothing was written", minutes(11), "a 30"],
    ["between two looks of the agent", minutes(12) + 500, "a 30"],
    ["in a gap", minutes(14), "offer 35 40"],
    ["after the last backup", minutes(16), "offer 40"],
    ["before the first backup", minutes(-1), "offer 10"],
  ])("decides for a time %s", (_what, time, expected) => {
    expect(outcome(target, { target: { time } })).toBe(expected);
  });

  it("takes the revision that the cluster knows for a time in a gap", () => {
    expect(outcome(target, { ...at(14), revisionAtTime: 37 })).toBe("a 37");
    expect(outcome(target, { ...at(16), revisionAtTime: 41 })).toBe("offer 40");
  });

  it("refuses a time that a clock has passed twice", () => {
    const again = [ofA(40, 3), ofA(40, 20)];
    expect(outcome(sampleTarget([...all, ...again]), at(7))).toMatch(/^offer/);
    expect(outcome(sampleTarget([...all, ...again]), at(15))).toBe("a 40");
  });
});
