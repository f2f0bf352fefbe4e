import { compareCopies, type Copy, type Relation } from "./compare-copies";
import { ANY_MARK, type Lineage } from "./lineage";

const PARENT: Lineage = { clusterId: 1n, mark: 7, ancestors: [] };
const FORKED = [{ clusterId: 1n, mark: 7, fork: { term: 2, index: 10, revision: 5 } }];
const CHILD: Lineage = { clusterId: 2n, ancestors: FORKED };
const OF_BACKUP: Lineage = { clusterId: 2n, ancestors: [{ ...FORKED[0]!, mark: ANY_MARK }] };
const REVERSE: Partial<Record<Relation, Relation>> = { ahead: "behind", behind: "ahead" };

function copy(lineage: Lineage, term: number, index: number, committed = 0): Copy {
  return { lineage, last: { term, index }, committed: { index: committed } };
}

it.each<[string, Copy, Copy, Relation]>([
  ["the same last entry", copy(PARENT, 2, 5), copy(PARENT, 2, 5), "equal"],
  ["a later term and a longer log", copy(PARENT, 3, 5), copy(PARENT, 2, 9), "ahead"],
  ["a later term and more committed entries", copy(PARENT, 3, 5), copy(PARENT, 2, 9, 6), "diverged"],
  [
    "a later term and a committed revision that it lacks",
    { ...copy(PARENT, 3, 5), changes: { fromRevision: 8, hashes: [] } },
    { ...copy(PARENT, 2, 5), committed: { index: 5, revision: 8 } },
    "diverged",
  ],
  ["a log that ends at the other's commit", copy(PARENT, 3, 5), copy(PARENT, 2, 9, 5), "ahead"],
  [
    "a log that lacks a committed entry",
    { ...copy(PARENT, 3, 9), lacksEntry: ({ term, index }) => term === 2 && index === 5 },
    { ...copy(PARENT, 2, 5), committed: { term: 2, index: 5 } },
    "diverged",
  ],
  [
    "a log that has a committed entry",
    { ...copy(PARENT, 3, 9), lacksEntry: () => false },
    { ...copy(PARENT, 2, 5), committed: { term: 2, index: 5 } },
    "ahead",
  ],
  [
    "a closed log and a committed entry",
    copy(PARENT, 3, 9),
    { ...copy(PARENT, 2, 5), committed: { term: 2, index: 5 } },
    "ahead",
  ],
  [
    "a log and a commit without a term",
    { ...copy(PARENT, 3, 9), lacksEntry: () => true },
    copy(PARENT, 2, 5, 5),
    "ahead",
  ],
  [
    "a log and one without commits",
    { ...copy(PARENT, 3, 9), lacksEntry: () => true },
    { ...copy(PARENT, 2, 5), committed: { term: 0, index: 0 } },
    "ahead",
  ],
  [
    "a log and a copy with writes of its own",
    copy(PARENT, 3, 9),
    { ...copy(PARENT, 2, 5), hasOwnWrites: true },
    "diverged",
  ],
  [
    "a copy with writes of its own, and its beginning",
    { ...copy(PARENT, 2, 9), hasOwnWrites: true, changes: { fromRevision: 2, hashes: [1, 2] } },
    { ...copy(PARENT, 2, 5), changes: { fromRevision: 2, hashes: [1] } },
    "ahead",
  ],
  [
    "a child and a parent without a fork",
    copy(CHILD, 1, 1),
    copy({ clusterId: 1n, ancestors: [] }, 2, 10),
    "ahead",
  ],
  [
    "a child of a backup and its parent without a mark",
    copy(OF_BACKUP, 1, 1),
    copy({ clusterId: 1n, ancestors: [] }, 2, 10),
    "ahead",
  ],
  ["a child and its parent at the fork", copy(CHILD, 1, 1), copy(PARENT, 2, 10), "ahead"],
  ["a child and its parent past the fork", copy(CHILD, 1, 1), copy(PARENT, 2, 11), "diverged"],
  [
    "a child and commits of an earlier term past the fork",
    copy(CHILD, 1, 1),
    copy(PARENT, 1, 12, 11),
    "diverged",
  ],
  ["two children", copy(CHILD, 1, 1), copy({ clusterId: 3n, ancestors: FORKED }, 1, 1), "diverged"],
  ["two restores with one cluster id", copy(PARENT, 2, 5), copy({ ...PARENT, mark: 8 }, 2, 5), "unrelated"],
  [
    "a child and a restore with its parent's id",
    copy(CHILD, 1, 1),
    copy({ ...PARENT, mark: 8 }, 1, 1),
    "unrelated",
  ],
  ["a member without a mark", copy(PARENT, 2, 6), copy({ clusterId: 1n, ancestors: [] }, 2, 5), "ahead"],
])("compares %s", (_copies, one, other, relation) => {
  expect([compareCopies(one, other), compareCopies(other, one)]).toEqual([
    relation,
    REVERSE[relation] ?? relation,
  ]);
});
