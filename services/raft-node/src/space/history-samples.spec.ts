import type { Revision } from "@quorate/mvcc";
import {
  firstSamples,
  estimateHistoryBytes,
  estimateRetainedBytes,
  nextCompactableAt,
  chooseCompactionRevision,
  withSample,
  type HistoryState,
  type HistorySample,
  type RevisionAge,
  type StoreSize,
} from "./history-samples";

const POLICY = { quotaBytes: 1000, keptMs: 60_000 };

function sample(seconds: number, revision: number, writtenBytes: number): HistorySample {
  return { at: seconds * 1000, revision: revision as Revision, writtenBytes };
}

/** A store that got ten revisions of ten bytes every 100 seconds, up to revision 80. */
function factsAt(seconds: number, changes: Partial<Record<keyof HistoryState, unknown>> = {}): HistoryState {
  return {
    samples: Array.from({ length: 9 }, (_, at) => sample(100 * at, 10 * at, 100 * at)),
    present: sample(seconds, 80, 800),
    storedBytes: 800,
    liveBytes: 10,
    compactRevision: 0,
    freedRevision: 0,
    ...changes,
  } as HistoryState;
}

describe("chooseCompactionRevision", () => {
  it.each<[string, HistoryState, number | undefined]>([
    ["keeps all history that fits", factsAt(9000, { storedBytes: 750 }), undefined],
    ["frees the excess and a step", factsAt(9000), 10],
    ["frees more if the excess is larger", factsAt(9000, { storedBytes: 990 }), 29],
    [
      "goes on from the compaction of a client",
      factsAt(9000, { compactRevision: 33, freedRevision: 33 }),
      43,
    ],
    ["waits until the last compaction has freed its rows", factsAt(9000, { compactRevision: 33 }), undefined],
    ["stops at history that is too young", factsAt(830, { compactRevision: 65, freedRevision: 65 }), 70],
    ["leaves young history alone", factsAt(859, { compactRevision: 70, freedRevision: 70 }), undefined],
    ["takes history once it is old enough", factsAt(860, { compactRevision: 70, freedRevision: 70 }), 80],
    [
      "has nothing to do if all is compacted",
      factsAt(9000, { compactRevision: 80, freedRevision: 80 }),
      undefined,
    ],
    [
      "begins early for a fast writer",
      factsAt(9000, { storedBytes: 700, present: sample(9000, 90, 900) }),
      10,
    ],
  ])("%s", (_title, facts, expected) => {
    expect(chooseCompactionRevision(facts, POLICY)).toBe(expected);
  });

  it("takes only a part of the history from before a start, and only after the least time", () => {
    const samples = [sample(0, 0, 0), sample(0, 80, 800)];
    expect(
      [59, 60].map((seconds) => chooseCompactionRevision(factsAt(seconds, { samples }), POLICY)),
    ).toEqual([undefined, 10]);
  });
});

describe("the estimates of history", () => {
  it("leave out the current keys, and what a compaction has passed", () => {
    expect(estimateHistoryBytes(factsAt(800))).toBe(790);
    expect(estimateHistoryBytes(factsAt(800, { liveBytes: 800 }))).toBe(0);
    expect(estimateHistoryBytes(factsAt(800, { freedRevision: 75 }))).toBe(50);
  });

  it("count young history as kept", () => {
    expect([830, 860].map((seconds) => estimateRetainedBytes(factsAt(seconds), POLICY))).toEqual([110, 10]);
  });

  it("tell when the next step is old enough", () => {
    expect(nextCompactableAt(factsAt(800, { freedRevision: 70 }), POLICY)).toBe(860_000);
  });
});

describe("firstSamples", () => {
  const size = { revision: 30, compactRevision: 10, storedBytes: 200 } as StoreSize;

  it("count history of unknown age as new", () => {
    expect(firstSamples(size, [], 9000)).toEqual([sample(9, 10, 0), sample(9, 30, 200)]);
  });

  it("take the ages of the revisions that the store has", () => {
    const ages = [5, 20, 40].map((revision, at) => ({ revision, ageMs: 3000 - 1000 * at }) as RevisionAge);
    expect(firstSamples(size, ages, 9000)).toEqual([
      sample(7, 10, 0),
      sample(7, 20, 100),
      sample(8, 30, 200),
    ]);
  });
});

describe("withSample", () => {
  it("drops the samples before the compacted revision but one", () => {
    const samples = withSample(factsAt(0).samples, sample(900, 90, 900), 75 as Revision);
    expect(samples.map(({ revision }) => revision)).toEqual([70, 80, 90]);
  });

  it("keeps a bounded number, with a sample near every age", () => {
    let samples: HistorySample[] = [];
    for (let at = 0; at <= 2500; at += 1) samples = withSample(samples, sample(at, at, at), 0 as Revision);
    expect(samples).toHaveLength(1024);
    for (const age of [10, 100, 1000, 2500])
      expect(samples.findLast(({ revision }) => revision <= 2500 - age)!.revision).toBeGreaterThanOrEqual(
        Math.max(0, 2500 - 1.02 * age),
      );
  });
});
