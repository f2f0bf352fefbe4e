import { Command, InvalidArgumentError } from "commander";

import { INJURIES, type Injury } from "./healing/data-faults";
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
  /** Set with `--auto-heal`. The rounds then have these faults in place of `faults`. */
  readonly healing?: { readonly injuries: readonly Injury[]; readonly atOnce: number };
}

/** Further names for `--acknowledged-writes`, and the fault of each. */
const ALIASES: Readonly<Record<string, { readonly fault: string; readonly topology?: Topology }>> = {
  "minority-corruption": { fault: "corruption" },
  "paused-leader": { fault: "pause-leader" },
  "paused-broker": { fault: "pause-broker" },
  "single-member": { fault: "kill-all", topology: { members: 1, brokers: 1 } },
};

interface Given {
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

/** Prints a text and exits if the options are wrong or the user asked for help. */
export function parseChaosOptions(argv: readonly string[]): ChaosOptions {
  const faults = Object.keys(NEMESES);
  const command = new Command("chaos")
    .description("Faults on a cluster of real processes under recorded loads; what was recorded is checked.")
    .option("--minutes <count>", "how long, in rounds of a fresh cluster each", positive, 2)
    .option(
      "--seed <number>",
      "of the first round; each further one adds 1",
      positive,
      Date.now() % 1_000_000,
    )
    .option("--round-seconds <count>", "how long each round is", positive, 60)
    .option("--fault-seconds <count>", "the longest that a fault lasts", positive, 10)
    .option("--workload <names>", `of ${WORKLOADS.join(", ")} (all)`, workloads, WORKLOADS)
    .option("--fault <names>", `of ${faults.join(", ")} (all), or ${Object.keys(ALIASES).join(", ")}`, "all")
    .option("--topology <sizes>", "like members=3,brokers=3", topology, { members: 3, brokers: 3 })
    .option(
      "--acknowledged-writes <count>",
      "write until so many are acknowledged, under one fault",
      positive,
    )
    .option("--auto-heal", `members heal themselves, and the faults are ${INJURIES.join(", ")}`)
    .option("--at-once <count>", "with --auto-heal: how many members have a fault at once", positive, 1)
    .exitOverride((error) => {
      process.exit(error.exitCode === 0 ? 0 : 2);
    });
  const given = command.parse([...argv], { from: "user" }).opts<Given>();
  const asked = given.fault === "all" ? undefined : given.fault.split(",");
  const injuries =
    given.autoHeal &&
    (asked ?? INJURIES).map(
      (name) =>
        INJURIES.find((injury) => injury === name) ??
        command.error(`error: --fault: --auto-heal has no "${name}"`),
    );
  if (injuries && !(Number.isInteger(given.atOnce) && given.atOnce < given.topology.members))
    command.error("error: --at-once must be a whole number below the number of members");
  const names = injuries ? [] : (asked ?? possibleFaults());
  const alias = names.map((name) => ALIASES[name] ?? { fault: name });
  const unknown = alias.find(({ fault }) => !faults.includes(fault) && !(fault in PLANTED));
  if (unknown !== undefined) command.error(`error: --fault: there is no "${unknown.fault}"`);
  return {
    minutes: given.minutes,
    seed: given.seed,
    roundSeconds: given.roundSeconds,
    workloads: given.workload,
    faults: alias.map(({ fault }) => fault as Fault),
    topology: alias.find((one) => one.topology !== undefined)?.topology ?? given.topology,
    faultSecondsMax: given.faultSeconds,
    acknowledgedWrites: given.acknowledgedWrites,
    ...(injuries && { healing: { injuries, atOnce: given.atOnce } }),
  };
}

function positive(text: string): number {
  const value = Number(text);
  if (!(value > 0) || !Number.isFinite(value)) throw new InvalidArgumentError("It must be a number above 0.");
  return value;
}

function workloads(text: string): readonly Workload[] {
  return text.split(",").map((name) => {
    const found = WORKLOADS.find((workload) => workload === name);
    if (found === undefined) throw new InvalidArgumentError(`There is no "${name}".`);
    return found;
  });
}

function topology(text: string): Topology {
  const match = /^members=([1-7]),brokers=([1-7])$/.exec(text);
  if (match === null) throw new InvalidArgumentError("It must be like members=3,brokers=3.");
  return { members: Number(match[1]), brokers: Number(match[2]) };
}
