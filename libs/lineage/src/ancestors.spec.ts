import { ancestorsAfterRecovery, withLossConfirmed } from "./ancestors";
import { ANY_MARK, recoveryConfirmedAt, type Ancestor, type Lineage } from "./lineage";
import { supersedes } from "./rank-clusters";

it("a recovered cluster replaces its source at the fork, and the ancestors of the source", () => {
  const fork = { term: 2, index: 9, revision: 4 };
  const source = { clusterId: 2n, mark: 7, ancestors: [{ clusterId: 1n, fork: { ...fork, index: 3 } }] };
  expect(ancestorsAfterRecovery(source, fork, [source], 50)).toEqual([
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
  expect(ancestorsAfterRecovery(cluster(2n, 7, 1n), fork, others, 50)).toEqual([
    { clusterId: 2n, mark: 7, fork, replacedAt: 50 },
    { clusterId: 1n, fork },
    { clusterId: 2n, mark: 8, replacedAt: 50 },
    { clusterId: 4n, replacedAt: 50 },
  ]);
});

it("--keep ranks a successor above a predecessor that has outlived it, even by a slow clock", () => {
  const replacedAt = 5000;
  const fork = { term: 2, index: 10, revision: 6 };
  const replaced: Ancestor = {
    clusterId: 8n,
    mark: 5,
    fork,
    replacedAt,
    isInPlace: true,
    nextRevision: 1000,
  };
  const successor: Lineage = { clusterId: 9n, ancestors: [replaced] };
  const outlived = [{ clusterId: 9n, orderedAt: replacedAt }];
  const predecessor: Lineage = { clusterId: 8n, mark: 5, ancestors: [], outlived };
  expect(supersedes(predecessor, successor)).toBe(true);
  const kept = withLossConfirmed(successor, replaced, -1e6);
  expect(recoveryConfirmedAt(kept)).toBe(replacedAt + 1);
  expect([supersedes(kept, predecessor), supersedes(predecessor, kept)]).toEqual([true, false]);
});
