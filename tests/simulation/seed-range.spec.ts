import { LAST_SEED_WITHOUT_WITNESS } from "./seed-options";
import { failsRun, SeedRange, type SeedFlags } from "./seed-range";

/** Each seed takes twenty seconds. */
function seedsOf(flags: SeedFlags, offset = 0): number[] {
  const seeds: number[] = [];
  const range = new SeedRange(flags, offset, () => seeds.length * 20_000);
  for (let seed = range.take(); seed !== undefined; seed = range.take()) seeds.push(seed);
  return seeds;
}

describe("the seeds of a run", () => {
  it("are new in each run for a time", () => {
    const [one, other] = [seedsOf({ minutes: 1 }), seedsOf({ minutes: 1 })];
    expect(one).toHaveLength(3);
    expect(other).not.toEqual(one);
    expect(one[2]).toBeLessThan(LAST_SEED_WITHOUT_WITNESS);
  });

  it("are fixed in a run with a count, however long they take", () => {
    expect(seedsOf({ minutes: 1, seeds: 4 }, 100)).toEqual([101, 102, 103, 104]);
    expect(seedsOf({ minutes: 1, seeds: 1, first: 7 })).toEqual([7]);
  });
});

describe("failed seeds", () => {
  it("fail a run", () => {
    expect(failsRun({ minutes: 1 }, { passed: 99, failed: 0 })).toBe(false);
    expect(failsRun({ minutes: 1 }, { passed: 99, failed: 1 })).toBe(true);
  });

  it.each([
    [99, 1, false],
    [2, 2, true],
    [0, 1, true],
    [0, 0, true],
  ])(
    "fail a run with --report-only unless most seeds pass: %i passed, %i failed",
    (passed, failed, fails) => {
      expect(failsRun({ minutes: 1, reportOnly: true }, { passed, failed })).toBe(fails);
    },
  );
});
