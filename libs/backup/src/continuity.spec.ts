import { hasKeptEntries, appendStart, type LoggedStart } from "./continuity";

/** Each start is its incarnation, its nonce and the end of the log. */
type Start = readonly [number, number, number];
const listOf = (starts: readonly Start[]): readonly LoggedStart[] =>
  starts.reduce<readonly LoggedStart[]>(
    (list, [incarnation, nonce, index]) => appendStart(list, { incarnation, nonce, index }),
    [],
  );

/** The backup has entry 50, and each member was in its second start, with nonce 22. */
function verdict(...members: (readonly Start[])[]): boolean | undefined {
  const starts = members.map((_, at) => ({ member: `${at}`, incarnation: 2, nonce: 22 }));
  return hasKeptEntries(
    { appliedIndex: 50, starts },
    new Map(members.map((one, at) => [`${at}`, listOf(one)])),
  );
}

const FIRST: Start = [1, 11, 0];
const RUNS: Start[] = [FIRST, [2, 22, 10]];
const SHORTER: Start[] = [...RUNS, [3, 33, 49]];

describe("the starts of a member", () => {
  it.each<[string, Start[], boolean | undefined]>([
    ["has run without a break", RUNS, true],
    ["has restarted with the backup's last entry", [...RUNS, [3, 33, 50]], true],
    ["has started from a copy without that entry", SHORTER, false],
    ["has overtaken the backup since, and restarted", [...SHORTER, [4, 44, 90]], false],
    ["has started from a copy of its first run, with the same incarnation", [FIRST, [2, 99, 10]], false],
    ["has failed to note a start", [...RUNS, [4, 44, 90]], undefined],
    ["doesn't answer", [], undefined],
  ])("tell whether it has kept a backup if it %s", (_, starts, expected) => {
    expect(verdict(starts)).toBe(expected);
  });

  it("count with those of the others", () => {
    expect(verdict(RUNS, RUNS, SHORTER)).toBe(true);
    expect(verdict(RUNS, [], [])).toBe(true);
    expect(verdict(RUNS, SHORTER, SHORTER)).toBeUndefined();
    expect(verdict([], [], SHORTER)).toBeUndefined();
    expect(verdict([], SHORTER, SHORTER)).toBe(false);
  });

  it("prove nothing about a backup that names none", () => {
    expect(hasKeptEntries({ appliedIndex: 50 }, new Map([["0", listOf(RUNS)]]))).toBeUndefined();
  });
});
