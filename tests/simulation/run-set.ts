import { DRAWN_FAULTS } from "./draw-schedule";
import { WITNESS_FAULTS } from "./draw-witness-faults";
import { rareFaults } from "./fault-guard";
import { seedsFor, SOME, SOMETIMES, SOMETIMES_WITH_WITNESS, type Mark } from "./marks";
import type { FaultCounts } from "./nemesis";
import type { SimulationReport } from "./simulation-report";

/** A smaller set may miss something by chance. */
const GUARDED_SEEDS_MIN = 100;
/**
 * A set of new seeds must be this many times as large before it is judged. Fixed seeds that reach a state do so in every run. But a state
 * that one set of new seeds in five misses would make the run flaky, and at ten times the size only one set in ten million misses it.
 */
const NEW_SEEDS_FACTOR = 10;

type Counted = {
  [Name in keyof SimulationReport]: SimulationReport[Name] extends number ? Name : never;
}[keyof SimulationReport];

/** The minimum average per seed. A set of seeds below it has proven nothing. */
const GUARDS = {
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
} as const satisfies Partial<Record<Counted, number>>;

type Guarded = keyof typeof GUARDS;
const GUARDED = Object.keys(GUARDS) as Guarded[];

/** What a set of seeds must have done. The seeds with a witness have few clients, so they prove little about watches and leases. */
const DEMANDS = {
  usual: { counts: GUARDED, marks: SOMETIMES, faults: DRAWN_FAULTS },
  witness: {
    counts: ["acknowledgedWrites", "reads", "unknown", "leaders", "changes", "snapshots"],
    marks: SOMETIMES_WITH_WITNESS,
    faults: WITNESS_FAULTS,
  },
} as const;

/** The minimum share of seeds for which the linearizability search must finish. */
const SEARCHED_MIN = 0.9;

/** The results of many seeds, and whether they are enough to prove something. */
export class RunSet {
  readonly #sums = new Map<Guarded, number>(GUARDED.map((name) => [name, 0]));
  /** The number of seeds that reached each rare state. */
  readonly #marked = new Map<Mark, number>(SOMETIMES.map((mark) => [mark, 0]));
  readonly #faults: FaultCounts[] = [];
  #seeds = 0;
  #searched = 0;
  #virtualMs = 0;

  constructor(
    private readonly kind: keyof typeof DEMANDS = "usual",
    private readonly origin: "fixed" | "new" = "fixed",
  ) {}

  add(report: SimulationReport): void {
    this.#seeds += 1;
    this.#virtualMs += report.virtualMs;
    if (report.searched) this.#searched += 1;
    for (const name of GUARDED) this.#sums.set(name, this.#sums.get(name)! + report[name]);
    this.#faults.push(report.faults);
    for (const mark of report.marks) this.#marked.set(mark, (this.#marked.get(mark) ?? 0) + 1);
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
    return { searched: this.#searched, ...Object.fromEntries(this.#sums), ...this.#prefixedMarks() };
  }

  /** Whether the set has done all that a set of {@link SOME} seeds must do. */
  get hasReachedAll(): boolean {
    return this.#seeds >= GUARDED_SEEDS_MIN && this.#shortfallsAt(SOME).length === 0;
  }

  /** Describes each event that was too rare in these seeds. Empty for a small set. */
  get shortfalls(): readonly string[] {
    return this.#shortfallsAt(this.#seeds / (this.origin === "new" ? NEW_SEEDS_FACTOR : 1));
  }

  /** @param size The size of the set whose demands apply. */
  #shortfallsAt(size: number): readonly string[] {
    const seeds = this.#seeds;
    if (size < GUARDED_SEEDS_MIN) return [];
    const { counts, marks, faults } = DEMANDS[this.kind];
    const found = counts
      .filter((name) => this.#sums.get(name)! <= seeds * GUARDS[name])
      .map(
        (name) =>
          `${name}: ${this.#sums.get(name)} in ${seeds} seeds, needed more than ${seeds * GUARDS[name]}`,
      );
    if (this.#searched <= seeds * SEARCHED_MIN)
      found.push(`searched: only ${this.#searched} of ${seeds} histories`);
    const missed = marks.filter((mark) => size >= seedsFor(mark) && (this.#marked.get(mark) ?? 0) === 0);
    const rare = rareFaults(this.#faults, faults).map((fault) => `fault ${fault}`);
    return [...found, ...rare, ...missed.map((mark) => `sometimes "${mark}": never in ${seeds} seeds`)];
  }

  #prefixedMarks(): Record<string, number> {
    return Object.fromEntries([...this.#marked].map(([mark, count]) => [`sometimes "${mark}"`, count]));
  }
}
