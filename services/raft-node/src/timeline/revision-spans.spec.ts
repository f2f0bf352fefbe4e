import type { RevisionSpan } from "@quorate/inspection";
import { revisionAges, mergeSpans, SPANS_MAX, findRevisionTimes } from "./revision-spans";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

describe("the times of revisions", () => {
  it("are unknown before the record begins, and after its end", () => {
    const spans = mergeSpans([
      [50, 50, 0, 1000],
      [51, 52, 1000, 1500],
    ]);
    expect(findRevisionTimes(spans, [-1, 1, 50, 51, 53])).toEqual([
      { revision: 51, earliest: 1000, latest: 1500 },
    ]);
  });

  it("lie between their neighbours if no leader has seen them", () => {
    const spans = mergeSpans([
      [2, 3, 1000, 1500],
      [6, 6, 0, 4000],
      [7, 7, 90_000, 90_500],
    ]);
    expect(findRevisionTimes(spans, [5])).toEqual([{ revision: 5, earliest: 1000, latest: 4000 }]);
  });

  it("stay true and as exact as promised over years, in bounded space", () => {
    const ages: number[] = [];
    for (let ageMs = 700 * DAY; ageMs > 0; ageMs -= Math.max(500, Math.floor(ageMs / 400))) ages.push(ageMs);
    const now = 1000 * DAY;
    const written = ages.map((ageMs, at): RevisionSpan => [at + 1, at + 1, now - ageMs - 500, now - ageMs]);
    let spans: RevisionSpan[] = [];
    for (let at = 0; at < written.length; at += 50)
      spans = mergeSpans([...spans, ...written.slice(at, at + 50)]);
    expect(spans.length).toBeLessThan(SPANS_MAX);
    const times = findRevisionTimes(
      spans,
      written.map(([revision]) => revision),
    );
    expect(times).toHaveLength(written.length);
    const promised = [
      [4 * MINUTE, 1000],
      [HOUR / 2, 10_000],
      [DAY / 2, 5 * MINUTE],
      [29 * DAY, HOUR],
      [Infinity, DAY],
    ] as const;
    const broken = times.filter(({ earliest, latest }, at) => {
      const [, widthMs] = promised.find(([ageMs]) => ages[at]! < ageMs)!;
      return earliest > written[at]![2] || latest < written[at]![3] || latest - earliest > widthMs + 500;
    });
    expect(broken).toEqual([]);
    // A member that is told everything once more ends with the same.
    expect(mergeSpans([...written, ...spans])).toEqual(spans);
  });

  it("give ages that never rise, even if a clock was set back", () => {
    const spans: RevisionSpan[] = [
      [2, 5, 500, 7000],
      [6, 8, 2500, 3000],
    ];
    expect(revisionAges(spans, 10_000)).toEqual([
      { revision: 5, ageMs: 3000 },
      { revision: 8, ageMs: 3000 },
    ]);
  });
});
