import { readRegression, regressionNames } from "../simulation/regression";
import type { Schedule } from "../simulation/schedule";
import { LAST_SEED_WITHOUT_WITNESS } from "../simulation/seed-options";
import { Simulation } from "../simulation/simulation";

// Looks for a seed that catches a mutant: `run-seeds usual|witness COUNT`, loaded with load-source. Tells its parent process
// each seed that it starts, and the first failure.

export type SeedReport =
  | { readonly kind: "begun"; readonly seed: string }
  | { readonly kind: "caught"; readonly seed: string; readonly check: string }
  | { readonly kind: "survived" };

interface Play {
  /** The seed, or the name of a stored schedule. */
  readonly name: string;
  readonly seed: number;
  readonly schedule?: Schedule;
}

/** Enough seeds for most mutants. */
const SEEDS_BEFORE_REGRESSIONS = 10;

let playing = "";

function tell(report: SeedReport): void {
  process.send?.(report);
}

function caught(error: unknown): void {
  const { name, message } = error instanceof Error ? error : new Error(String(error));
  const [line] = message.split("\n");
  tell({ kind: "caught", seed: playing, check: `${name}: ${line}` });
  process.disconnect?.();
  process.exitCode = 1;
}

process.on("uncaughtException", caught); // also rejected promises

/** Runs some seeds, then the schedules in `simulation/regressions`, which combine rare events, then all other seeds. */
function* plays(first: number, count: number): Generator<Play> {
  for (let at = 0; at < count; at += 1) {
    if (at === SEEDS_BEFORE_REGRESSIONS) yield* regressions().filter(({ seed }) => seed >= first);
    yield { name: String(first + at), seed: first + at };
  }
}

function regressions(): Play[] {
  return regressionNames().map((name) => ({ name, ...readRegression(name) }));
}

async function run(first: number, count: number): Promise<void> {
  try {
    for (const { name, seed, schedule } of plays(first, count)) {
      playing = name;
      tell({ kind: "begun", seed: name });
      await new Simulation(seed, schedule, "off").run();
    }
    tell({ kind: "survived" });
    process.disconnect?.();
  } catch (error) {
    caught(error);
  }
}

void run(process.argv[2] === "witness" ? LAST_SEED_WITHOUT_WITNESS + 1 : 1, Number(process.argv[3]));
