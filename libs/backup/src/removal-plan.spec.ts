import { sampleBranch, minutes, sampleTarget } from "../testing/sample-histories";
import type { Manifest } from "./manifest";
import { planDiscard, planExpiry } from "./removal-plan";

const DAY = 24 * 60;
const revisions = (backups: readonly Manifest[]): number[] => backups.map(({ revision }) => revision);

/** What the agent of a history removes with `--keep-last 1`. */
function expired(id: string, ...contents: Parameters<typeof sampleTarget>): number[] {
  const target = sampleTarget(...contents);
  const policy = { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  return revisions(
    planExpiry(
      target,
      target.histories.find((one) => one.id === id)!,
      policy,
      minutes(3 * DAY),
    ),
  );
}

const A = { clusterId: 0xan };
const ofA = sampleBranch(A);
const [oldest, old, full] = [ofA(5, -5), ofA(10, 0), ofA(20, 5)];
const next = ofA(30, 10, full);
const all = [oldest, old, full, next];
const back = sampleBranch(A, { rollbacks: 1, forks: [{ rollbacks: 0, index: 20, revision: 20 }] });

describe("an agent", () => {
  it("removes nothing of another cluster, however busy its own is", () => {
    const ofB = sampleBranch({ clusterId: 0xbn });
    expect(expired("b", [...all, ofB(800, 20), ofB(900, 30)])).toEqual([800]);
  });

  it("removes what it shares with a branch that has been silent for a day, unless that branch needs it", () => {
    expect(expired("a-r1", [...all, back(22, 20), back(40, 30)])).toEqual([22]);
    expect(expired("a-r1", [...all, back(22, 20), back(40, 2 * DAY)])).toEqual([5, 10, 22]);
  });

  it("leaves the source of a restore its last chain, and all of its backups if it lives on", () => {
    const ofC = sampleBranch(
      { clusterId: 0xcn, origin: { ...A, index: 30, revision: 30 } },
      { since: minutes(20) },
    );
    const restored = ofC(31, 2 * DAY);
    expect(expired("c", [...all, ofC(31, 20)])).toEqual([]);
    expect(expired("c", [...all, restored])).toEqual([5, 10]);
    expect(expired("c", [...all, restored, ofA(40, 30)])).toEqual([]);
  });

  it("leaves an idle site what that has backed up after a recovery has replaced it", () => {
    const fork = { term: 1, index: 30, revision: 30 };
    const recovered = sampleBranch({ clusterId: 0xcn, ancestors: [{ ...A, fork, replacedAt: minutes(15) }] });
    expect(expired("c", [full, next, recovered(1000, 20), ofA(30, 25)])).toEqual([20, 30]);
  });

  it("keeps the last chain that can be restored, and what an unreadable backup may lead to", () => {
    expect(expired("a", all)).toEqual([5, 10]);
    expect(expired("a", all, [full])).toEqual([5]);
    expect(expired("a", all, [], [full])).toEqual([5]);
  });

  it("keeps a backup without a lineage that may be a namesake's", () => {
    const [first, second] = [sampleBranch({ ...A, mark: 1 }), sampleBranch({ ...A, mark: 2 })];
    const bare = { ...second(2, 1), lineage: undefined, branch: undefined };
    expect(expired("a-1", [first(10, 0), bare, second(3, 2), first(20, 5)])).toEqual([10]);
  });
});

it("a history that a person gives up leaves what another one inherits", () => {
  const target = sampleTarget([...all, back(22, 20)]);
  expect(revisions(planDiscard(target, [target.histories[0]!]))).toEqual([30]);
});
