// `npm run drill`. It exits with 0 if all cells pass, with 1 if one fails, and with 2 if it
// can't run.
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { Command, InvalidArgumentError, Option } from "commander";

import { median } from "../performance/figures";
import { runPlan } from "./run-plan";
import {
  randomPlan,
  EVENTS,
  eventsOf,
  SINGLE_FAILURES,
  TOPOLOGIES,
  type Cell,
  type EventName,
  type Plan,
  type Topology,
} from "./table";

interface Flags {
  readonly topology?: readonly Topology[];
  readonly event?: readonly EventName[];
  readonly seed?: number;
  readonly minutes?: number;
  readonly singleFailures?: boolean;
  readonly runs?: number;
  readonly keep?: boolean;
}

const NEEDED_PROGRAMS = ["etcdctl", "ip", "nft", "nsenter", "setpriv", "ss", "unshare"];
const SEED_MAX = 999_999_999;
const COLUMNS = {
  topology: 9,
  event: 20,
  "longest wait": 30,
  "after repair": 12,
  "lost writes": 12,
  verdict: 0,
};

const randomPlanOption = (flags: string, text: string): Option =>
  new Option(flags, text).argParser(wholeNumber).conflicts(["topology", "event", "singleFailures", "runs"]);

const command: Command = new Command("npm run drill --")
  .description(
    "Runs an application through events on clusters with everything turned on. Default: the whole table.",
  )
  .addOption(new Option("--topology <names...>", "only these topologies").choices(TOPOLOGIES))
  .addOption(new Option("--event <names...>", "only these events, in this order").choices(EVENTS))
  .addOption(
    new Option("--single-failures", "only the events in which one process or machine fails").conflicts(
      "event",
    ),
  )
  .addOption(
    new Option("--runs <number>", "play each cell so often, and print the medians").argParser(wholeNumber),
  )
  .addOption(
    randomPlanOption("--seed <number>", "the topology and events that this seed draws").conflicts("minutes"),
  )
  .addOption(randomPlanOption("--minutes <number>", "begin runs with new seeds for so long"))
  .option("--keep", "keep the logs and data of all runs, not only of those that fail")
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2));

void main(command.parse().opts<Flags>());

async function main(flags: Flags): Promise<void> {
  const missing = NEEDED_PROGRAMS.filter((name) => spawnSync("which", [name]).status !== 0);
  if (process.getuid?.() !== 0) missing.unshift("root");
  if (missing.length > 0) command.error(`The drill needs ${missing.join(", ")}. See tests/drill/README.md.`);
  const { runs = 1, minutes } = flags;
  if (runs === 0) command.error("--runs must be at least 1.");
  const plans =
    minutes === undefined
      ? Array.from({ length: runs }, () => fixedPlans(flags)).flat()
      : randomPlans(minutes);
  const onKept = flags.keep === true ? (directory: string) => print(`Kept in ${directory}`) : undefined;
  const failures: string[] = [];
  const cells: Cell[] = [];
  const onCell = (cell: Cell): void => {
    cells.push(cell);
    printCell(cell);
  };
  printRow(...Object.keys(COLUMNS));
  for (const plan of plans) {
    const { seed, topology, events } = plan;
    if (seed !== undefined) print(`Seed ${seed}: ${events.join(", ")}`);
    const findings = await runPlan(plan, { onCell, onKept });
    const repeatFlags =
      seed === undefined ? `--topology ${topology} --event ${events.join(" ")}` : `--seed ${seed}`;
    if (findings.length > 0) failures.push("", ...findings, `Again: npm run drill -- ${repeatFlags}`);
  }
  if (runs > 1) printMedians(cells);
  print(failures.length === 0 ? "\nNothing failed." : failures.join("\n"));
  process.exitCode = failures.length === 0 ? 0 : 1;
}

function fixedPlans({
  seed,
  topology: topologies = TOPOLOGIES,
  event: namedEvents,
  singleFailures,
}: Flags): Plan[] {
  const events = namedEvents ?? (singleFailures === true ? SINGLE_FAILURES : EVENTS);
  if (seed !== undefined) return [randomPlan(seed)];
  const plans = topologies.map((topology) => ({
    topology,
    events: events.filter((event) => eventsOf(topology).includes(event)),
  }));
  for (const event of namedEvents ?? []) {
    const topologiesWithEvent = TOPOLOGIES.filter((topology) => eventsOf(topology).includes(event));
    if (!topologiesWithEvent.some((topology) => topologies.includes(topology)))
      command.error(`The event ${event} needs --topology ${topologiesWithEvent.join(" or ")}.`);
  }
  return plans;
}

function* randomPlans(minutes: number): Generator<Plan> {
  const until = performance.now() + minutes * 60_000;
  do yield randomPlan(randomInt(SEED_MAX));
  while (performance.now() < until);
}

function wholeNumber(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= SEED_MAX) return Number(text);
  throw new InvalidArgumentError(`It must be a whole number from 0 to ${SEED_MAX}.`);
}

function printCell(cell: Cell): void {
  const { topology, event, slowest, afterRepair, lost, findings } = cell;
  printRow(
    topology,
    event,
    `${seconds(slowest.waitedMs)} ${slowest.part}`,
    afterRepair === undefined ? "" : seconds(afterRepair.waitedMs),
    `${lost}`,
    findings.length > 0 ? "FAILED" : "ok",
  );
  for (const line of findings) print(`    ${line}`);
}

function printMedians(cells: readonly Cell[]): void {
  print("\nMedians, with the shortest and the longest wait:");
  for (const name of new Set(cells.map(({ topology, event }) => `${topology} ${event}`))) {
    const runs = cells.filter(({ topology, event }) => `${topology} ${event}` === name);
    const waits = runs.map(({ slowest }) => slowest.waitedMs);
    const waitsAfterRepair = runs.flatMap(({ afterRepair }) => afterRepair?.waitedMs ?? []);
    const range = [Math.min(...waits), Math.max(...waits)].map((ms) => seconds(ms).trim()).join(" to ");
    printRow(
      ...name.split(" "),
      `${seconds(median(waits))} (${range})`,
      waitsAfterRepair.length === 0 ? "" : seconds(median(waitsAfterRepair)),
      `${median(runs.map(({ lost }) => lost))}`,
      `${runs.filter(({ findings }) => findings.length === 0).length} of ${runs.length} ok`,
    );
  }
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1).padStart(5)} s`;
}

function printRow(...texts: readonly string[]): void {
  print(
    Object.values(COLUMNS)
      .map((width, index) => texts[index]!.padEnd(width))
      .join(" "),
  );
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
