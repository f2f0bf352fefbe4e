import { randomPick, seededPrng } from "@quorate/base";

import { UnknownOutcomeError } from "./following-reference";
import { LimitsFault, LimitsRun, type RunCounts } from "./limits-run";
import { StepGenerator, stepClasses, type StepClass } from "./step-generator";

export interface SeedOptions {
  readonly seed: number;
  /** How many times each class is played. */
  readonly rounds: number;
  /** The most data that one step may write, in bytes. */
  readonly bytesMax: number;
  readonly classes: readonly StepClass[];
}

export interface SeedReport extends RunCounts {
  readonly options: SeedOptions;
  /** How many requests of each class got equal responses. */
  readonly byClass: Readonly<Partial<Record<StepClass, number>>>;
  /** How often each class was played while calls ended without a definite answer. */
  readonly disturbed: Readonly<Partial<Record<StepClass, number>>>;
  /** The first fault. It ends the seed, because the two stores may differ from then on. */
  readonly fault: string | undefined;
}

/** Plays the steps of a seed on a new cluster. `told` gets the name of each class before it is played. */
export async function runSeed(
  options: SeedOptions,
  told?: (stepClass: StepClass) => void,
): Promise<SeedReport> {
  const prng = seededPrng(options.seed);
  const generator = new StepGenerator(prng, options.bytesMax);
  const byClass: Partial<Record<StepClass, number>> = {};
  const disturbed: Partial<Record<StepClass, number>> = {};
  await using run = await LimitsRun.start();
  const report = (fault?: string): SeedReport => ({ ...run.counts, options, byClass, disturbed, fault });
  for (const stepClass of orderOf(options, () => randomPick(prng, options.classes))) {
    told?.(stepClass);
    const before = run.counts;
    try {
      for (const step of generator.next(stepClass)) await run.play(step, generator.learn);
    } catch (error) {
      if (error instanceof LimitsFault) return report(`${stepClass}: ${error.message}`);
      if (!(error instanceof UnknownOutcomeError)) throw error;
      disturbed[stepClass] = (disturbed[stepClass] ?? 0) + 1;
      return report();
    }
    byClass[stepClass] = (byClass[stepClass] ?? 0) + run.counts.requests - before.requests;
    if (run.counts.unknownOutcomes > before.unknownOutcomes)
      disturbed[stepClass] = (disturbed[stepClass] ?? 0) + 1;
  }
  return report();
}

/** Each round plays all classes, in a new order. */
function* orderOf({ classes, rounds }: SeedOptions, pick: () => StepClass): Iterable<StepClass> {
  for (let round = 0; round < rounds; round += 1) {
    const left = new Set(classes);
    while (left.size > 0) {
      const next = pick();
      if (left.delete(next)) yield next;
    }
  }
}

/**
 * Sums up seeds. `shortfalls` are reasons why the run as a whole has failed although no seed has shown a
 * fault.
 */
export function summaryOf(reports: readonly SeedReport[]): {
  readonly lines: readonly string[];
  readonly shortfalls: readonly string[];
} {
  const sum = (of: (report: SeedReport) => number | undefined): number =>
    reports.reduce((total, report) => total + (of(report) ?? 0), 0);
  const classes = new Set(reports.flatMap(({ options }) => options.classes));
  const counts: Readonly<Record<string, number>> = {
    ...Object.fromEntries([...classes].map((name) => [name, sum(({ byClass }) => byClass[name])])),
    "events, equal to etcd's": sum(({ events }) => events),
    "ordinary calls beside them": sum(({ ordinaryCalls }) => ordinaryCalls),
  };
  const unknownOutcomes = sum((report) => report.unknownOutcomes);
  const all = Object.entries({ ...counts, "calls with an unknown outcome": unknownOutcomes });
  // A busy machine disturbs any class now and then. Requests that block the leader disturb their class nearly
  // each time.
  const blocking = [...classes].filter((name) => {
    const times = sum(({ disturbed }) => disturbed[name]);
    return times > 1 && times > sum(({ options }) => options.rounds) / 2;
  });
  return {
    lines: all.map(([name, count]) => `${String(count).padStart(9)}  ${name}`),
    shortfalls: [
      ...Object.keys(counts)
        .filter((name) => counts[name] === 0)
        .map((name) => `not reached: ${name}`),
      ...blocking.map((name) => `calls had no definite answer most times beside: ${name}`),
    ],
  };
}

/** Returns the command that repeats the seed. */
export function replayCommand({ seed, rounds, bytesMax, classes }: SeedOptions): string {
  const only = classes.length === stepClasses.length ? "" : ` --only "${classes.join(",")}"`;
  return `npm run limits -- --first ${seed} --seeds 1 --rounds ${rounds} --mebibytes ${bytesMax / 1024 ** 2}${only}`;
}
