import { readRegression, regressionNames } from "../simulation/regression";
import type { Schedule } from "../simulation/schedule";
import { LAST_SEED_WITHOUT_WITNESS } from "../simulation/seed-options";
import { Simulation } from "../simulation/simulation";

// Searches for a seed that catches a mutant: `run-seeds usual|witness COUNT`, loaded with load-source.
// Reports to its parent process each seed that it starts, and the first failure.

export type SeedReport =
  | { readonly kind: "begun"; readonly seed: string }
  | { readonly kind: "caught"; readonly seed: string; readonly check: string }
  | { readonly kind: "survived" };

interface SeedRun {
  /** The seed, or the name of a stored schedule. */
  readonly name: string;
  readonly seed: number;
  readonly schedule?: Schedule;
}

/** How many seeds run before the stored regressions. They are enough to catch most mutants. */
const SEEDS_BEFORE_REGRESSIONS = 10;

let currentSeed = "";

function reportToParent(report: SeedReport): void {
  process.send?.(report);
}

function reportCaught(error: unknown): void {
  const { name, message } = error instanceof Error ? error : new Error(String(error));
  const [line] = message.split("\n");
  reportToParent({ kind: "caught", seed: currentSeed, check: `${name}: ${line}` });
  process.disconnect?.();
  process.exitCode = 1;
}

process.on("uncaughtException", reportCaught); // also rejected promises

/**
 * Runs some seeds, then the schedules in `simulation/regressions`, which combine rare events, then all other
 * seeds.
 */
function* seedRuns(first: number, count: number): Generator<SeedRun> {
  for (let offset = 0; offset < count; offset += 1) {
    if (offset === SEEDS_BEFORE_REGRESSIONS) yield* regressions().filter(({ seed }) => seed >= first);
    yield { name: String(first + offset), seed: first + offset };
  }
}

function regressions(): SeedRun[] {
  return regressionNames().map((name) => ({ name, ...readRegression(name) }));
}

async function run(first: number, count: number): Promise<void> {
  try {
    for (const { name, seed, schedule } of seedRuns(first, count)) {
      currentSeed = name;
      reportToParent({ kind: "begun", seed: name });
      await new Simulation(seed, schedule, "off").run();
    }
    reportToParent({ kind: "survived" });
    process.disconnect?.();
  } catch (error) {
    reportCaught(error);
  }
}

void run(process.argv[2] === "witness" ? LAST_SEED_WITHOUT_WITNESS + 1 : 1, Number(process.argv[3]));
