import { missingRecoveryEntry, deriveLineageMark, lossIndexOf, type Ancestor, type Lineage } from "./lineage";

const FORK = { term: 2, index: 10, revision: 6 };
const REPLACED: Ancestor = { clusterId: 8n, mark: 5, fork: FORK, replacedAt: 5000 };
const AFTER_FAILOVER: Lineage = { clusterId: 0x19n, ancestors: [{ ...REPLACED, isFailover: true }] };

it("a mark depends on the directories, and not on their order", () => {
  const markOf = (...ids: string[]) => deriveLineageMark(new Map(ids.map((id, at) => [BigInt(at), id])));
  expect(markOf("a", "b")).toBe(markOf("b", "a"));
  expect(markOf("a", "b")).not.toBe(markOf("a", "c"));
});

it("a recovery ends the leases up to the fork, unless it has noted no revision", () => {
  const ancestors = [{ ...REPLACED, isInPlace: true, nextRevision: 1000 }];
  expect(lossIndexOf({ ...AFTER_FAILOVER, ancestors })).toBe(10);
  expect(lossIndexOf(AFTER_FAILOVER)).toBe(0);
  expect(lossIndexOf({ ...AFTER_FAILOVER, restoredIndex: 40 })).toBe(40);
});

it("a member that follows a recovery takes no part until it has an entry of the new cluster", () => {
  expect(missingRecoveryEntry(AFTER_FAILOVER, { term: 2, index: 10 })).toEqual({ term: 3, index: 0 });
  expect(missingRecoveryEntry(AFTER_FAILOVER, { term: 3, index: 11 })).toBeUndefined();
});
