import { withLogTime, findWriteTimeBound, type LogTime } from "./log-times";

/** Each start is the term and index of the log's end, and the time of the anchor. */
function after(...starts: (readonly [number, number, number])[]): readonly LogTime[] {
  return starts.reduce<readonly LogTime[]>(
    (times, [term, index, by]) => withLogTime(times, { term, index }, by),
    [],
  );
}

describe("the time by which an entry was written", () => {
  it("stays that of the first start after it, however often the member runs", () => {
    const times = after([2, 10, 100], [2, 10, 200], [3, 11, 300]);
    expect([9, 10].map((index) => findWriteTimeBound(times, { term: 2, index }))).toEqual([100, 100]);
    expect(findWriteTimeBound(times, { term: 3, index: 11 })).toBe(300);
  });

  it("is unknown for an entry since the last start, also if it has replaced an older one", () => {
    const times = after([2, 10, 100]);
    expect(findWriteTimeBound(times, { term: 2, index: 11 })).toBeUndefined();
    expect(findWriteTimeBound(times, { term: 3, index: 9 })).toBeUndefined();
  });

  it("is not taken from a longer log that the member has lost", () => {
    expect(findWriteTimeBound(after([2, 10, 100], [2, 5, 200]), { term: 2, index: 8 })).toBeUndefined();
  });
});
