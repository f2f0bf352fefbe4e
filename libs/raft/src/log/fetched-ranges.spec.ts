import { createLog } from "../../testing/log-fixtures";
import { logIndex, term } from "../../testing/lone-member";
import type { Entry } from "../types";
import { FetchedRanges } from "./fetched-ranges";

const LOG = createLog(Array.from({ length: 20 }, () => 1));

function asked(ranges: FetchedRanges, from: number): number {
  ranges.request(logIndex(from), logIndex(20));
  return ranges.takeFetchEffects().length;
}

function fetched(from: number, entries: readonly Entry[], ranges = new FetchedRanges(500)): FetchedRanges {
  asked(ranges, from);
  ranges.receive(logIndex(from), entries, () => term(1));
  return ranges;
}

describe("FetchedRanges", () => {
  it("asks once for a range that is on its way", () => {
    const ranges = new FetchedRanges(500);
    ranges.request(logIndex(3), logIndex(9));
    expect(ranges.takeFetchEffects()).toEqual([{ kind: "fetch", from: 3, to: 9, bytesMax: 500 }]);
    expect(asked(ranges, 3)).toBe(0);
  });

  it("has exactly the entries of a response", () => {
    const ranges = fetched(3, LOG.slice(2, 6));
    expect(ranges.slice(logIndex(4), logIndex(5), Infinity)).toEqual(LOG.slice(3, 5));
    expect([2, 7].map((from) => ranges.slice(logIndex(from), logIndex(9), Infinity))).toEqual([
      undefined,
      undefined,
    ]);
  });

  it("ignores a response that it has not asked for", () => {
    const ranges = new FetchedRanges(500);
    ranges.receive(logIndex(1), LOG, () => term(1));
    expect(ranges.at(logIndex(1))).toBeUndefined();
  });

  it.each([
    ["a gap", LOG[3]!],
    ["an entry that the log has replaced", { ...LOG[2]!, term: term(2) }],
  ])("cuts a response before %s", (_, wrong) => {
    expect(fetched(1, [...LOG.slice(0, 2), wrong]).slice(logIndex(1), logIndex(9), Infinity)).toEqual(
      LOG.slice(0, 2),
    );
  });

  it("asks for an unreadable range again only after a retry", () => {
    const ranges = fetched(3, []);
    expect(asked(ranges, 3)).toBe(0);
    ranges.allowRetries();
    expect(asked(ranges, 3)).toBe(1);
  });

  it("keeps the last 16 ranges", () => {
    const ranges = new FetchedRanges(500);
    for (const entry of LOG.slice(0, 17)) fetched(entry.index, [entry], ranges);
    expect([ranges.at(logIndex(1)), ranges.at(logIndex(2))]).toEqual([undefined, LOG[1]]);
  });

  it("forgets its entries, and the requests that it has not sent", () => {
    const ranges = fetched(1, LOG);
    ranges.request(logIndex(30), logIndex(31));
    ranges.clear();
    expect([ranges.at(logIndex(1)), ranges.takeFetchEffects()]).toEqual([undefined, []]);
  });
});
