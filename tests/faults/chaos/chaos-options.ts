import { Command, InvalidArgumentError } from "commander";

import { HEALABLE_FAULTS, type HealableFault } from "./healing/healable-faults";
import { NEMESES, PLANTED, possibleFaults, type Fault } from "./nemeses";
import type { Topology } from "./round";
import { WORKLOADS, type Workload } from "./round-loads";

export interface ChaosOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly roundSeconds: number;
  readonly workloads: readonly Workload[];
  readonly faults: readonly Fault[];
  readonly topology: Topology;
  readonly faultSecondsMax: number;
  /** Acknowledged writes to reach while one fault repeats. `undefined`: rounds with many faults. */
  readonly acknowledgedWrites: number | undefined;
  /** Set with `--auto-heal`. The rounds then have these faults instead of `faults`. */
  readonly healing?: { readonly faults: readonly HealableFault[]; readonly atOnce: number };
}

/** Further names for `--acknowledged-writes`, and the fault of each. */
const ALIASES: Readonly<Record<string, { readonly fault: string; readonly topology?: Topology }>> = {
  "minority-corruption": { fault: "corruption" },
  "paused-leader": { fault: "pause-leader" },
  "paused-broker": { fault: "pause-broker" },
  "single-member": { fault: "kill-all", topology: { members: 1, brokers: 1 } },
};

interface ParsedFlags {
  readonly minutes: number;
  readonly seed: number;
  readonly roundSeconds: number;
  readonly workload: readonly Workload[];
  readonly fault: string;
  readonly topology: Topology;
  readonly faultSeconds: number;
  readonly acknowledgedWrites?: number;
  readonly autoHeal?: true;
  readonly atOnce: number;
}

/**
 * Parses the command line of `npm run chaos`. It prints a message and exits if the options are wrong or the
 * user asked for help.
 */
export function parseChaosOptions(argv: readonly string[]): ChaosOptions {
  const faults = Object.keys(NEMESES);
  const command = new Command("chaos")
    .description("Faults on a cluster of real processes under recorded loads; what was recorded is checked.")
    .option("--minutes <count>", "how long, in rounds of a fresh cluster each", parsePositive, 2)
    .option(
      "--seed <number>",
      "of the first round; each further one adds 1",
      parsePositive,
      Date.now() % 1_000_000,
    )
    .option("--round-seconds <count>", "how long each round is", parsePositive, 60)
    .option("--fault-seconds <count>", "the longest that a fault lasts", parsePositive, 10)
    .option("--workload <names>", `of ${WORKLOADS.join(", ")} (all)`, parseWorkloads, WORKLOADS)
    .option("--fault <names>", `of ${faults.join(", ")} (all), or ${Object.keys(ALIASES).join(", ")}`, "all")
    .option("--topology <sizes>", "like members=3,brokers=3", parseTopology, { members: 3, brokers: 3 })
    .option(
      "--acknowledged-writes <count>",
      "write until so many are acknowledged, under one fault",
      parsePositive,
    )
    .option("--auto-heal", `members heal themselves, and the faults are ${HEALABLE_FAULTS.join(", ")}`)
    .option("--at-once <count>", "with --auto-heal: how many members have a fault at once", parsePositive, 1)
    .exitOverride((error) => {
      process.exit(error.exitCode === 0 ? 0 : 2);
    });
  const flags = command.parse([...argv], { from: "user" }).opts<ParsedFlags>();
  const requestedFaults = flags.fault === "all" ? undefined : flags.fault.split(",");
  const healingFaults =
    flags.autoHeal &&
    (requestedFaults ?? HEALABLE_FAULTS).map(
      (name) =>
        HEALABLE_FAULTS.find((injury) => injury === name) ??
        command.error(`error: --fault: --auto-heal has no "${name}"`),
    );
  if (healingFaults && !(Number.isInteger(flags.atOnce) && flags.atOnce < flags.topology.members))
    command.error("error: --at-once must be a whole number below the number of members");
  const names = healingFaults ? [] : (requestedFaults ?? possibleFaults());
  const alias = names.map((name) => ALIASES[name] ?? { fault: name });
  const unknown = alias.find(({ fault }) => !faults.includes(fault) && !(fault in PLANTED));
  if (unknown !== undefined) command.error(`error: --fault: there is no "${unknown.fault}"`);
  return {
    minutes: flags.minutes,
    seed: flags.seed,
    roundSeconds: flags.roundSeconds,
    workloads: flags.workload,
    faults: alias.map(({ fault }) => fault as Fault),
    topology: alias.find((entry) => entry.topology !== undefined)?.topology ?? flags.topology,
    faultSecondsMax: flags.faultSeconds,
    acknowledgedWrites: flags.acknowledgedWrites,
    ...(healingFaults && { healing: { faults: healingFaults, atOnce: flags.atOnce } }),
  };
}

function parsePositive(text: string): number {
  const value = Number(text);
  if (!(value > 0) || !Number.isFinite(value)) throw new InvalidArgumentError("It must be a number above 0.");
  return value;
}

function parseWorkloads(text: string): readonly Workload[] {
  return text.split(",").map((name) => {
    const known = WORKLOADS.find((workload) => workload === name);
    if (known === undefined) throw new InvalidArgumentError(`There is no "${name}".`);
    return known;
  });
}

function parseTopology(text: string): Topology {
  const match = /^members=([1-7]),brokers=([1-7])$/.exec(text);
  if (match === null) throw new InvalidArgumentError("It must be like members=3,brokers=3.");
  return { members: Number(match[1]), brokers: Number(match[2]) };
}
