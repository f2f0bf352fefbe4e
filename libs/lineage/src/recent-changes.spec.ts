import { findDivergence } from "./recent-changes";

/** One letter stands for the changes of each revision. */
const changes = (fromRevision: number, letters: string) => ({
  fromRevision,
  hashes: Array.from(letters, (letter) => letter.charCodeAt(0)),
});

it.each([
  [
    "at the end of the shorter one",
    changes(2, "ab"),
    changes(2, "abcd"),
    { revision: 4, isFirst: true, isConflict: false },
  ],
  [
    "at the first change if one has none",
    changes(2, ""),
    changes(2, "a"),
    { revision: 2, isFirst: true, isConflict: false },
  ],
  ["at the first change", changes(2, "a"), changes(2, "x"), { revision: 2, isFirst: true, isConflict: true }],
  [
    "after a common revision",
    changes(3, "bc"),
    changes(2, "abx"),
    { revision: 4, isFirst: true, isConflict: true },
  ],
  [
    "perhaps before a compaction",
    changes(4, "c"),
    changes(2, "abx"),
    { revision: 4, isFirst: false, isConflict: true },
  ],
  ["nowhere known without a common revision", changes(4, "c"), changes(2, "ab"), undefined],
])("two copies part %s", (_, one, other, parting) => {
  expect([findDivergence(one, other), findDivergence(other, one)]).toEqual([parting, parting]);
});
