import { Command, InvalidArgumentError } from "commander";

import { replayCommand, runSeed, summaryOf, type SeedReport } from "./run-seed";
import { stepClasses, type StepClass } from "./step-generator";

// Plays seeds, each on a new cluster beside an etcd. Goes on after a fault, and exits with 1 at the end if
// there was one.

interface LimitsOptions {
  readonly minutes: number;
  readonly seeds: number;
  readonly first: number;
  readonly rounds: number;
  readonly mebibytes: number;
  readonly only: readonly StepClass[];
  readonly verbose?: true;
}

function optionsOf(argv: readonly string[]): LimitsOptions {
  return new Command("limits")
    .description(
      "Sends requests with sizes and numbers around every limit to Quorate and to etcd, and compares the answers.",
    )
    .option("--minutes <count>", "start no new seed after this time", positive, 60)
    .option("--seeds <count>", "how many seeds to play at most", positive, Infinity)
    .option("--first <seed>", "the first seed", positive, 1)
    .option("--rounds <count>", "how many times a seed plays each class of requests", positive, 3)
    .option("--mebibytes <count>", "the most data that one step may write", positive, 96)
    .option(
      "--only <classes>",
      `play only these classes of requests, separated by commas: ${stepClasses.join(", ")}`,
      classes,
      stepClasses,
    )
    .option("--verbose", "print the name of each class before it is played")
    .parse([...argv], { from: "user" })
    .opts<LimitsOptions>();
}

async function main(argv: readonly string[]): Promise<number> {
  const { minutes, seeds, first, rounds, mebibytes, only, verbose } = optionsOf(argv);
  const until = performance.now() + minutes * 60_000;
  const reports: SeedReport[] = [];
  for (let seed = first; seed < first + seeds && (seed === first || performance.now() < until); seed += 1) {
    const options = { seed, rounds, bytesMax: mebibytes * 1024 ** 2, classes: only };
    const report = await runSeed(options, (stepClass) => {
      if (verbose) print(`  ${new Date().toISOString()} ${stepClass}`);
    });
    print(`seed ${seed}: ${describe(report)}`);
    if (report.fault !== undefined) print(`  ${report.fault}\n  repeat: ${replayCommand(options)}`);
    reports.push(report);
  }
  const { lines, shortfalls } = summaryOf(reports);
  for (const line of lines) print(line);
  for (const shortfall of shortfalls) print(shortfall);
  const failed = reports.filter(({ fault }) => fault !== undefined);
  print(`${reports.length} seeds, ${failed.length} with a fault`);
  for (const { options } of failed) print(`failed: ${replayCommand(options)}`);
  return failed.length + shortfalls.length === 0 ? 0 : 1;
}

function describe({ requests, events, ordinaryCalls, slowestOrdinaryMs }: SeedReport): string {
  return (
    `${requests} requests and ${events} events compared; ${ordinaryCalls} ordinary calls, ` +
    `the slowest took ${slowestOrdinaryMs.toFixed(0)} ms`
  );
}

function positive(text: string): number {
  const value = Number(text);
  if (!(value > 0) || !Number.isFinite(value)) throw new InvalidArgumentError("Give a number above 0.");
  return value;
}

function classes(text: string): readonly StepClass[] {
  return text.split(",").map((name) => {
    const found = stepClasses.find((stepClass) => stepClass === name);
    if (found === undefined) throw new InvalidArgumentError(`No class is named "${name}".`);
    return found;
  });
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

// An exit ends the processes of the run; a signal alone would leave them.
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(2));

void main(process.argv.slice(2)).then((code) => {
  process.exitCode = code;
});
