// `npm run drill`. It exits with 0 if only expected failures occur, with 1 if others do, and with 2 if it can't run.
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { Command, InvalidArgumentError, Option } from "commander";

import { knownFaultsIn, surprisesIn } from "./expected-failures";
import { runPlan } from "./run-plan";
import {
  drawPlan,
  EVENTS,
  eventsOf,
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
  readonly keep?: boolean;
}

const NEEDED_PROGRAMS = ["etcdctl", "ip", "nft", "nsenter", "setpriv", "unshare"];
const SEED_MAX = 999_999_999;
const COLUMNS = { topology: 9, event: 20, downtime: 9, "slowest part": 28, "lost writes": 12, verdict: 0 };

const drawing = (flags: string, text: string): Option =>
  new Option(flags, text).argParser(wholeNumber).conflicts(["topology", "event"]);

const command: Command = new Command("npm run drill --")
  .description(
    "Runs an application through events on clusters with everything turned on. Default: the whole table.",
  )
  .addOption(new Option("--topology <names...>", "only these topologies").choices(TOPOLOGIES))
  .addOption(new Option("--event <names...>", "only these events, in this order").choices(EVENTS))
  .addOption(drawing("--seed <number>", "the topology and events that this seed draws").conflicts("minutes"))
  .addOption(drawing("--minutes <number>", "begin runs with new seeds for so long"))
  .option("--keep", "keep the logs and data of all runs, not only of those that fail")
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2));

void main(command.parse().opts<Flags>());

async function main(flags: Flags): Promise<void> {
  const missing = NEEDED_PROGRAMS.filter((name) => spawnSync("which", [name]).status !== 0);
  if (process.getuid?.() !== 0) missing.unshift("root");
  if (missing.length > 0) command.error(`The drill needs ${missing.join(", ")}. See tests/drill/README.md.`);
  const plans = flags.minutes === undefined ? fixedPlans(flags) : newPlans(flags.minutes);
  const onKept = flags.keep === true ? (folder: string) => print(`Kept in ${folder}`) : undefined;
  const failures: string[] = [];
  printRow(...Object.keys(COLUMNS));
  for (const plan of plans) {
    const { seed, topology, events } = plan;
    if (seed !== undefined) print(`Seed ${seed}: ${events.join(", ")}`);
    const surprises = await runPlan(plan, { onCell: printCell, onKept });
    const again =
      seed === undefined ? `--topology ${topology} --event ${events.join(" ")}` : `--seed ${seed}`;
    if (surprises.length > 0) failures.push("", ...surprises, `Again: npm run drill -- ${again}`);
  }
  print(failures.length === 0 ? "\nNothing failed unexpectedly." : failures.join("\n"));
  process.exitCode = failures.length === 0 ? 0 : 1;
}

function fixedPlans({ seed, topology: topologies = TOPOLOGIES, event: events = EVENTS }: Flags): Plan[] {
  if (seed !== undefined) return [drawPlan(seed)];
  const plans = topologies.map((topology) => ({
    topology,
    events: events.filter((event) => eventsOf(topology).includes(event)),
  }));
  const unplayed =
    events === EVENTS ? [] : events.filter((one) => !plans.some((plan) => plan.events.includes(one)));
  if (unplayed.length > 0) command.error(`Only the topology standby has ${unplayed.join(", ")}.`);
  return plans;
}

function* newPlans(minutes: number): Generator<Plan> {
  const until = performance.now() + minutes * 60_000;
  do yield drawPlan(randomInt(SEED_MAX));
  while (performance.now() < until);
}

function wholeNumber(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= SEED_MAX) return Number(text);
  throw new InvalidArgumentError(`It must be a whole number from 0 to ${SEED_MAX}.`);
}

function printCell(cell: Cell): void {
  const { topology, event, downtimeMs, slowest, lost, findings } = cell;
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1).padStart(5)} s`;
  const surprises = surprisesIn(cell);
  const verdict = surprises.length > 0 ? "FAILED" : findings.length > 0 ? "expected failure" : "ok";
  printRow(
    topology,
    event,
    seconds(downtimeMs),
    `${seconds(slowest.waitedMs)} ${slowest.part}`,
    `${lost}`,
    verdict,
  );
  for (const line of [...knownFaultsIn(cell), ...surprises]) print(`    ${line}`);
}

function printRow(...texts: readonly string[]): void {
  print(
    Object.values(COLUMNS)
      .map((width, at) => texts[at]!.padEnd(width))
      .join(" "),
  );
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
