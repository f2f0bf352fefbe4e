import { RANDOM_FAULT_KINDS } from "./generate-schedule";
import { WITNESS_FAULTS } from "./generate-witness-faults";
import { rareFaults } from "./fault-guard";
import {
  seedsNeededToReach,
  USUAL_SEED_COUNT,
  RARE_STATES,
  WITNESS_RARE_STATES,
  type RareState,
} from "./rare-states";
import type { FaultCounts } from "./nemesis";
import type { SimulationReport } from "./simulation-report";

/** The smallest set of seeds whose coverage is checked. A smaller set may miss something by chance. */
const CHECKED_SEEDS_MIN = 100;
/**
 * A set of new seeds must be this many times as large before it is judged. Fixed seeds that reach a state do
 * so in every run. But a state that one set of new seeds in five misses would make the run flaky, and at ten
 * times the size only one set in ten million misses it.
 */
const NEW_SEEDS_FACTOR = 10;

type ReportCounter = {
  [Name in keyof SimulationReport]: SimulationReport[Name] extends number ? Name : never;
}[keyof SimulationReport];

/** The minimum average of each counter per seed. A set of seeds below it has proven nothing. */
const MINIMUM_AVERAGES = {
  acknowledgedWrites: 50,
  reads: 30,
  unknown: 1 / 4,
  listElements: 10,
  diskDeaths: 1 / 10,
  boundaryDeaths: 1 / 4,
  snapshots: 1 / 4,
  damages: 1 / 50,
  losses: 1 / 20,
  repairs: 1 / 20,
  changes: 1 / 2,
  transfers: 1 / 10,
  ordersRefused: 1 / 5,
  refusals: 1 / 10,
  retired: 1 / 10,
  expired: 2,
  renewals: 5,
  refusedForSpace: 5,
  spaceAlarms: 1 / 2,
  leaders: 1.5,
  watchEvents: 200,
  watchProgress: 10,
  watchesCompacted: 1,
  watchesResumed: 1 / 4,
} as const satisfies Partial<Record<ReportCounter, number>>;

type CheckedCounter = keyof typeof MINIMUM_AVERAGES;
const CHECKED_COUNTERS = Object.keys(MINIMUM_AVERAGES) as CheckedCounter[];

/**
 * What a set of seeds must have done. The seeds with a witness have few clients, so they prove little about
 * watches and leases.
 */
const REQUIRED_COVERAGE = {
  usual: { counts: CHECKED_COUNTERS, marks: RARE_STATES, faults: RANDOM_FAULT_KINDS },
  witness: {
    counts: ["acknowledgedWrites", "reads", "unknown", "leaders", "changes", "snapshots"],
    marks: WITNESS_RARE_STATES,
    faults: WITNESS_FAULTS,
  },
} as const;

/** The minimum fraction of seeds for which the linearizability search must finish. */
const SEARCHED_FRACTION_MIN = 0.9;

/** The results of many seeds, and whether they are enough to prove something. */
export class RunSet {
  readonly #sums = new Map<CheckedCounter, number>(CHECKED_COUNTERS.map((name) => [name, 0]));
  /** The number of seeds that reached each rare state. */
  readonly #seedsByRareState = new Map<RareState, number>(RARE_STATES.map((state) => [state, 0]));
  readonly #faults: FaultCounts[] = [];
  #seeds = 0;
  #searched = 0;
  #virtualMs = 0;

  constructor(
    private readonly kind: keyof typeof REQUIRED_COVERAGE = "usual",
    private readonly origin: "fixed" | "new" = "fixed",
  ) {}

  add(report: SimulationReport): void {
    this.#seeds += 1;
    this.#virtualMs += report.virtualMs;
    if (report.searched) this.#searched += 1;
    for (const name of CHECKED_COUNTERS) this.#sums.set(name, this.#sums.get(name)! + report[name]);
    this.#faults.push(report.faults);
    for (const state of report.rareStates)
      this.#seedsByRareState.set(state, (this.#seedsByRareState.get(state) ?? 0) + 1);
  }

  get seeds(): number {
    return this.#seeds;
  }

  /** The total simulated time of all seeds, in milliseconds. */
  get virtualMs(): number {
    return this.#virtualMs;
  }

  /** All counts by name, and for each rare state the number of seeds that reached it. */
  get sums(): Readonly<Record<string, number>> {
    return { searched: this.#searched, ...Object.fromEntries(this.#sums), ...this.#labelledRareStates() };
  }

  /** Whether the set has done all that a set of {@link USUAL_SEED_COUNT} seeds must do. */
  get hasReachedAll(): boolean {
    return this.#seeds >= CHECKED_SEEDS_MIN && this.#shortfallsAt(USUAL_SEED_COUNT).length === 0;
  }

  /** Describes each event that was too rare in these seeds. Empty for a small set. */
  get shortfalls(): readonly string[] {
    return this.#shortfallsAt(this.#seeds / (this.origin === "new" ? NEW_SEEDS_FACTOR : 1));
  }

  /** @param size The size of the set whose required coverage applies. */
  #shortfallsAt(size: number): readonly string[] {
    const seeds = this.#seeds;
    if (size < CHECKED_SEEDS_MIN) return [];
    const { counts, marks, faults } = REQUIRED_COVERAGE[this.kind];
    const shortfalls = counts
      .filter((name) => this.#sums.get(name)! <= seeds * MINIMUM_AVERAGES[name])
      .map(
        (name) =>
          `${name}: ${this.#sums.get(name)} in ${seeds} seeds, needed more than ${seeds * MINIMUM_AVERAGES[name]}`,
      );
    if (this.#searched <= seeds * SEARCHED_FRACTION_MIN)
      shortfalls.push(`searched: only ${this.#searched} of ${seeds} histories`);
    const missed = marks.filter(
      (state) => size >= seedsNeededToReach(state) && (this.#seedsByRareState.get(state) ?? 0) === 0,
    );
    const rare = rareFaults(this.#faults, faults).map((fault) => `fault ${fault}`);
    return [
      ...shortfalls,
      ...rare,
      ...missed.map((state) => `sometimes "${state}": never in ${seeds} seeds`),
    ];
  }

  #labelledRareStates(): Record<string, number> {
    return Object.fromEntries(
      [...this.#seedsByRareState].map(([state, count]) => [`sometimes "${state}"`, count]),
    );
  }
}
