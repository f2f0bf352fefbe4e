import { sizedEntries } from "../../testing/log-fixtures";
import { logIndex } from "../../testing/lone-member";
import { LogSizes } from "./log-sizes";

const HALF_GROUP = 32 * 1024;

/** Six entries in three groups, which begin at the indexes 1, 3 and 5. */
function sizes(): LogSizes {
  const made = new LogSizes();
  for (const entry of sizedEntries(6, HALF_GROUP)) made.append(entry);
  return made;
}

/** Returns how many entries it still counts. */
function counted(of: LogSizes): number {
  return [0, 1, 2, 3, 4, 5, 6].find((count) => of.firstWithin(count * HALF_GROUP) === 0)!;
}

describe("LogSizes", () => {
  it("finds the first whole group within a size", () => {
    const firsts = [1, 2, 3, 4, 6].map((count) => sizes().firstWithin(count * HALF_GROUP));
    expect(firsts).toEqual([Infinity, 5, 5, 3, 0]);
  });

  it.each([
    [1, 0],
    [3, 2],
    [4, 4],
    [7, 6],
  ])("drops the groups that a truncation from %i removes whole", (index, left) => {
    const cut = sizes();
    cut.truncateFrom(logIndex(index));
    expect(counted(cut)).toBe(left);
  });

  it.each([
    [1, 6],
    [2, 4],
    [3, 4],
    [4, 2],
    [Infinity, 0],
  ])("drops the groups that a compaction to %p removes whole", (index, left) => {
    const compacted = sizes();
    compacted.compactTo(logIndex(index));
    expect(counted(compacted)).toBe(left);
  });
});
