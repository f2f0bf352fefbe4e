import { backupsOf, minutes, targetOf } from "../testing/sample-histories";
import { HistoryChoiceError, planRestore, PointUnavailableError, type RestoreWish } from "./restore-plan";

function outcome(target: ReturnType<typeof targetOf>, wish: Partial<RestoreWish> = {}): string {
  try {
    const { history, point } = planRestore(target, { target: "newest", ...wish });
    return `${history.id} ${point.revision}`;
  } catch (error) {
    if (error instanceof HistoryChoiceError) return "choose";
    if (error instanceof PointUnavailableError) return `offer ${error.offer?.point.revision}`;
    throw error;
  }
}

const A = { clusterId: 0xan };
const ofA = backupsOf(A);
const [old, full] = [ofA(10, 0), ofA(20, 5)];
const next = ofA(30, 10, full);
const all = [old, full, next];
const at = (minute: number) => ({ target: { time: minutes(minute) } });

describe("the plan of a restore", () => {
  it("needs a choice between clusters that ran at the same time, except for a named backup", () => {
    const target = targetOf([...all, backupsOf({ clusterId: 0xbn })(25, 7)]);
    for (const wish of [{}, at(1), { target: { revision: 25 } }])
      expect(outcome(target, wish)).toBe("choose");
    expect(outcome(target, { history: "b" })).toBe("b 25");
    expect(outcome(target, { history: "a", target: { revision: 25 } })).toBe("a 25");
    expect(outcome(target, { target: { backup: full.id } })).toBe("a 20");
    expect(outcome(target, { history: "c" })).toBe("choose");
  });

  it("takes the newest of unrelated clusters that ran one after the other", () => {
    const target = targetOf([...all, backupsOf({ clusterId: 0xbn })(1, 15)]);
    expect([outcome(target), outcome(target, at(11)), outcome(target, at(16))]).toEqual([
      "b 1",
      "a 30",
      "b 1",
    ]);
  });

  it("gives an abandoned history only for its own time, or for a revision that only it has", () => {
    const back = backupsOf(A, { rollbacks: 1, forks: [{ rollbacks: 0, index: 10, revision: 10 }] });
    const target = targetOf([...all, back(20, 15)]);
    const wishes = [
      {},
      at(16),
      { target: { revision: 20 } },
      at(11),
      { target: { revision: 30 } },
      { history: "a" },
    ];
    expect(wishes.map((wish) => outcome(target, wish))).toEqual([
      ...["a-r1 20", "a-r1 20", "a-r1 20"],
      ...["a 30", "a 30", "a 30"],
    ]);
  });

  it("doesn't fall back to an abandoned history if the own backups of that time were removed", () => {
    const pruned = backupsOf(A, { rollbacks: 1, since: minutes(15) })(50, 60);
    expect(() => outcome(targetOf([...all, pruned]), at(30))).toThrow("No backup covers");
  });

  it("refuses a revision that a history has used again but has no backup of", () => {
    const back = backupsOf(A, { rollbacks: 1, forks: [{ rollbacks: 0, index: 10, revision: 10 }] });
    const [target, wish] = [targetOf([...all, back(40, 15)]), { target: { revision: 25 } }];
    expect(() => outcome(target, wish)).toThrow("No backup has revision 25");
    expect(outcome(target, { ...wish, history: "a" })).toBe("a 25");
  });

  it("isn't held up by a backup of which only the lineage can't be read", () => {
    const later = ofA(15, 60);
    const { problems } = targetOf([], [], [later]);
    expect(outcome({ ...targetOf([...all, later]), problems })).toBe("a 30");
  });

  it("doesn't take the backup of a member without a leader for the newest revision of its time", () => {
    const stale = { ...ofA(30, 20), isLeaderless: true };
    const { point } = planRestore(targetOf([...all, stale, ofA(50, 30)]), at(15));
    expect([point.revision, point.next?.revision]).toEqual([30, 50]);
  });

  it("is spoiled only by what it needs, and then offers the newest state that is left", () => {
    expect(outcome(targetOf(all, [old]))).toBe("a 30");
    expect(outcome(targetOf(all, [], [old]))).toBe("a 30");
    expect(outcome(targetOf(all, [next]))).toBe("offer 20");
    expect(outcome(targetOf(all, [full]))).toBe("offer 10");
    expect(outcome(targetOf(all, [], [next]))).toBe("offer 20");
    expect(outcome(targetOf(all, [], [full]))).toBe("offer 10");
    expect(outcome(targetOf(all, [], [next]), { target: { backup: full.id } })).toBe("a 20");
    expect(outcome(targetOf(all, [old, full]))).toBe("offer undefined");
  });

  it("takes another chain to the same state, under the same id", () => {
    const again = ofA(30, 11);
    const { point } = planRestore(targetOf([...all, again], [again]), { target: "newest" });
    expect([point.id, point.chain]).toEqual([again.id, [full, next]]);
  });
});
