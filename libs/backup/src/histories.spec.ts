import { sampleBranch, minutes } from "../testing/sample-histories";
import { FIRST_BRANCH, groupIntoHistories } from "./histories";
import type { Manifest } from "./manifest";

/** For each history: its id, the revisions of its backups, and what else is known. */
function sorted(backups: readonly Manifest[]): string[] {
  return groupIntoHistories(backups).map(({ id, backups: own, isReplaced, concurrentHistories: rivals }) =>
    [
      id,
      own.map(({ revision }) => revision).join(),
      isReplaced ? "replaced" : [],
      rivals.map((one) => `vs ${one.id}`),
    ]
      .flat()
      .join(" "),
  );
}

const A = { clusterId: 0xan, mark: 1 };
const ofA = sampleBranch(A);
const early = [ofA(10, 0), ofA(20, 5), ofA(30, 10)];

describe("the histories of a target", () => {
  it("tell a member on an emptied disk from its predecessor with the same cluster id", () => {
    expect(sorted([...early, sampleBranch({ ...A, mark: 2 })(1, 15)])).toEqual(["a-1 10,20,30", "a-2 1"]);
  });

  it("know that two clusters ran at the same time, also after retention has removed the proof", () => {
    const busy = sampleBranch({ clusterId: 0xbn }, { since: minutes(7) })(900, 60);
    expect(sorted([...early, busy])).toEqual(["a-1 10,20,30 vs b", "b 900 vs a-1"]);
  });

  it("put a rollback after the branch that it has abandoned, with the backups that they share", () => {
    const back = sampleBranch(A, { rollbacks: 1, forks: [{ rollbacks: 0, index: 10, revision: 10 }] })(
      12,
      15,
    );
    expect(sorted([...early, back])).toEqual(["a-1 10,20,30 replaced", "a-1-r1 10,12"]);
    expect(sorted([...early, back, ofA(40, 20)])).toEqual([
      "a-1 10,20,30,40 vs a-1-r1",
      "a-1-r1 10,12 vs a-1",
    ]);
  });

  it("don't hide a later backup without a branch, which counts for the abandoned one", () => {
    const back = sampleBranch(A, { rollbacks: 1 })(12, 15);
    const ofEarlierBuild = { ...ofA(13, 20), branch: undefined };
    expect(sorted([...early, back, ofEarlierBuild])).toEqual([
      "a-1 10,13,20,30 vs a-1-r1",
      "a-1-r1 12 vs a-1",
    ]);
  });

  it("let a restored cluster continue its origin, unless that lives on", () => {
    const restored = sampleBranch({
      clusterId: 0xcn,
      origin: { ...A, rollbacks: 0, index: 20, revision: 20 },
    });
    const both = [...early, restored(25, 15)];
    expect(sorted(both)).toEqual(["a-1 10,20,30 replaced", "c 10,20,25"]);
    expect(sorted([...both, ofA(40, 20)])).toEqual(["a-1 10,20,30,40 vs c", "c 10,20,25 vs a-1"]);
  });

  it("let a recovery replace its source even if that lives on", () => {
    const ancestor = { ...A, fork: { term: 1, index: 25, revision: 25 }, replacedAt: minutes(6) };
    const recovered = sampleBranch({ clusterId: 0xdn, ancestors: [ancestor] })(1000, 7);
    expect(sorted([...early, recovered])).toEqual(["a-1 10,20,30 replaced", "d 10,20,1000"]);
  });

  it("take a backup without a lineage for one of its chain, or else of the oldest cluster with its id", () => {
    const bare = (backup: Manifest): Manifest => ({ ...backup, lineage: undefined, branch: undefined });
    const second = sampleBranch({ ...A, mark: 2 });
    const full = second(2, 20);
    expect(sorted([bare(ofA(5, -5)), ...early, bare(full), second(3, 25, full)])).toEqual([
      "a-1 5,10,20,30",
      "a-2 2,3",
    ]);
    const running = { lineage: { ...A, ancestors: [] }, branch: FIRST_BRANCH };
    expect(
      groupIntoHistories(early.map(bare), running).map(({ id, ownBackups: made }) => [id, made.length]),
    ).toEqual([["a-1", 3]]);
  });
});
