import { RANDOM_FAULT_KINDS, generateSchedule } from "./generate-schedule";
import { randomStream } from "./streams";

const OPTIONS = {
  endMs: 12_000,
  losesLogs: true,
  hasOperator: true,
  mixesBuilds: true,
  compacts: true,
  hasShortLogs: true,
  voters: 3,
  callers: ["client 0"],
};

describe("a drawn schedule", () => {
  it("is ordered by time, ends with the faults, and can be stored as data", () => {
    for (let seed = 1; seed <= 50; seed += 1) {
      const schedule = generateSchedule(seed, OPTIONS);
      expect(schedule).toEqual([...schedule].sort((left, right) => left.atMs - right.atMs));
      expect(schedule.every(({ atMs, forMs }) => forMs >= 0 && atMs + forMs <= OPTIONS.endMs)).toBe(true);
      expect(JSON.parse(JSON.stringify(schedule))).toEqual(schedule);
    }
  });

  it("has every kind of fault in some seed, and all kinds in none", () => {
    const kinds = Array.from(
      { length: 50 },
      (_, seed) => new Set(generateSchedule(seed, OPTIONS).map(({ kind }) => kind)),
    );
    for (const kind of RANDOM_FAULT_KINDS)
      expect(kinds.filter((seedKinds) => seedKinds.has(kind)).length).toBeGreaterThan(2);
    for (const seedKinds of kinds)
      expect(RANDOM_FAULT_KINDS.every((kind) => seedKinds.has(kind))).toBe(false);
  });

  it("has the same faults with and without an operator", () => {
    const faults = (hasOperator: boolean) =>
      generateSchedule(7, { ...OPTIONS, hasOperator }).filter(({ kind }) =>
        RANDOM_FAULT_KINDS.some((randomKind) => randomKind === kind),
      );
    expect(faults(true)).toEqual(faults(false));
  });
});

describe("the random streams of a seed", () => {
  it("differ by name, and are the same in each run", () => {
    const first = (seed: number, name: string) => randomStream(seed, name).next();
    expect(first(1, "a")).toBe(first(1, "a"));
    expect(new Set([first(1, "a"), first(1, "b"), first(2, "a"), first(2, "b")]).size).toBe(4);
  });
});
