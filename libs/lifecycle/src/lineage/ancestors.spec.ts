import { NEW, OUTLIVING, REPLACED } from "../../testing/recovered-cluster";
import { REPLACED_AT } from "../../testing/starting-member";
import { ancestorsOf, withLossConfirmed } from "./ancestors";
import { ANY_MARK, orderedAt } from "./lineage";
import { supersedes } from "./rank-clusters";

it("a recovered cluster replaces its source at the fork, and the ancestors of the source", () => {
  const fork = { term: 2, index: 9, revision: 4 };
  const source = { clusterId: 2n, mark: 7, ancestors: [{ clusterId: 1n, fork: { ...fork, index: 3 } }] };
  expect(ancestorsOf(source, fork, [source], 50)).toEqual([
    { clusterId: 2n, mark: 7, fork, replacedAt: 50 },
    ...source.ancestors,
  ]);
});

it("a recovered cluster names each replaced cluster once, as exactly as it is known, and four at most", () => {
  const fork = { term: 2, index: 9, revision: 4 };
  const cluster = (clusterId: bigint, mark?: number, ...ancestors: bigint[]) => ({
    ...{ clusterId, mark },
    ancestors: ancestors.map((id) => ({ clusterId: id, fork })),
  });
  const others = [cluster(1n, ANY_MARK), cluster(2n, 8), cluster(2n, ANY_MARK), cluster(4n, undefined, 5n)];
  expect(ancestorsOf(cluster(2n, 7, 1n), fork, others, 50)).toEqual([
    { clusterId: 2n, mark: 7, fork, replacedAt: 50 },
    { clusterId: 1n, fork },
    { clusterId: 2n, mark: 8, replacedAt: 50 },
    { clusterId: 4n, replacedAt: 50 },
  ]);
});

it("--keep ranks a successor above a predecessor that has outlived it, even by a slow clock", () => {
  expect(supersedes(OUTLIVING, NEW)).toBe(true);
  const kept = withLossConfirmed(NEW, REPLACED, -1e6);
  expect(orderedAt(kept)).toBe(REPLACED_AT + 1);
  expect([supersedes(kept, OUTLIVING), supersedes(OUTLIVING, kept)]).toEqual([true, false]);
});
