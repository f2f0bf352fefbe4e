import { RANDOM_FAULT_KINDS } from "./generate-schedule";
import { RARE_STATES } from "./rare-states";
import { RunSet } from "./run-set";
import type { SimulationReport } from "./simulation-report";

/** Counts far above all required minimums. */
const RICH: SimulationReport = {
  seed: 1,
  members: 3,
  acknowledgedWrites: 1000,
  reads: 1000,
  unknown: 1000,
  searched: true,
  listElements: 1000,
  leaders: 1000,
  faults: Object.fromEntries(RANDOM_FAULT_KINDS.map((kind) => [kind, 1])),
  diskDeaths: 1000,
  boundaryDeaths: 1000,
  snapshots: 1000,
  damages: 1000,
  losses: 1000,
  repairs: 1000,
  changes: 1000,
  transfers: 1000,
  ordersRefused: 1000,
  retired: 1000,
  refusals: 1000,
  expired: 1000,
  renewals: 1000,
  refusedForSpace: 1000,
  spaceAlarms: 1000,
  watchEvents: 1000,
  watchProgress: 1000,
  watchesCompacted: 1000,
  watchesResumed: 1000,
  rareStates: RARE_STATES,
  virtualMs: 32_000,
  traceHash: 0,
};

function setOf(seeds: number, report: Partial<SimulationReport>, set = new RunSet()): RunSet {
  for (let seed = 1; seed <= seeds; seed += 1) set.add({ ...RICH, ...report, seed });
  return set;
}

describe("a set of seeds", () => {
  it("has no shortfalls if it reached everything", () => {
    expect(setOf(5000, {}).shortfalls).toEqual([]);
  });

  it("names events that were too rare", () => {
    expect(setOf(400, { diskDeaths: 0 }).shortfalls).toEqual([
      expect.stringContaining("diskDeaths: 0 in 400 seeds") as string,
    ]);
    expect(setOf(400, { searched: false }).shortfalls).toEqual(["searched: only 0 of 400 histories"]);
  });

  it("names a state that no seed reached, if there were enough seeds for it", () => {
    const [common, rare] = ["repair mode was left", "a leader was deposed before its first commit"] as const;
    const marks = RARE_STATES.filter((state) => state !== common && state !== rare);
    expect(setOf(399, { rareStates: marks }).shortfalls).toEqual([]);
    expect(setOf(400, { rareStates: marks }).shortfalls).toEqual([
      `sometimes "${common}": never in 400 seeds`,
    ]);
    expect(setOf(4000, { rareStates: marks }).shortfalls).toHaveLength(2);
  });

  it("blames new seeds for a missed state only when chance can't explain it", () => {
    const marks = RARE_STATES.filter((state) => state !== "repair mode was left");
    expect(setOf(3999, { rareStates: marks }, new RunSet("usual", "new")).shortfalls).toEqual([]);
    expect(setOf(4000, { rareStates: marks }, new RunSet("usual", "new")).shortfalls).toHaveLength(1);
  });

  it("has reached all only with every rare state, and with enough seeds to judge its counts", () => {
    const sets = [
      setOf(100, {}),
      setOf(99, {}),
      setOf(100, { rareStates: RARE_STATES.slice(1) }),
      setOf(100, { diskDeaths: 0 }),
    ];
    expect(sets.map((set) => set.hasReachedAll)).toEqual([true, false, false, false]);
  });

  it("requires nothing of a small set", () => {
    expect(setOf(10, { diskDeaths: 0, searched: false, rareStates: [] }).shortfalls).toEqual([]);
  });

  it("adds up the counts of its seeds", () => {
    const set = setOf(3, { diskDeaths: 2, rareStates: ["repair mode was left"] });
    expect(set.sums).toMatchObject({ searched: 3, diskDeaths: 6, 'sometimes "repair mode was left"': 3 });
    expect(set.virtualMs).toBe(96_000);
  });
});
