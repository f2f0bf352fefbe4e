import { runAcknowledgedWrites } from "./acknowledged-writes";
import { parseChaosOptions, type ChaosOptions } from "./chaos-options";
import { runHealingRound } from "./healing/healing-round";
import { runRound, type RoundReport } from "./round";

// Exit codes: 0 if all guarantees held, 1 if one was violated, 2 if something could not be checked.

const EXIT = { kept: 0, broken: 1, "not checked": 2 } as const;

// An exit also kills all child processes of the run: see `ManagedProcess`.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.once(signal, () => process.exit(EXIT["not checked"]));

void main(parseChaosOptions(process.argv.slice(2)));

async function main(options: ChaosOptions): Promise<void> {
  const kind = options.acknowledgedWrites === undefined ? await runRounds(options) : await runWrites(options);
  process.exit(EXIT[kind]);
}

async function runRounds(options: ChaosOptions): Promise<RoundReport["kind"]> {
  const until = performance.now() + options.minutes * 60_000;
  const reports: RoundReport[] = [];
  for (let index = 0; index === 0 || performance.now() < until; index += 1) {
    const seed = options.seed + index;
    print(`round ${index + 1}, seed ${seed}`);
    const report = await tryRound(options, seed);
    print(`round ${index + 1}, seed ${seed}: ${report.kind}. ${report.text}`);
    reports.push(report);
  }
  const sum = (select: (report: RoundReport) => number): number =>
    reports.reduce((total, report) => total + select(report), 0);
  const count = (kind: RoundReport["kind"]): number =>
    reports.filter((report) => report.kind === kind).length;
  print(
    `${reports.length} rounds: ${count("kept")} kept, ${count("broken")} broken, ${count("not checked")} not checked; ` +
      `${sum(({ operations }) => operations)} operations, ${sum(({ unknown }) => unknown)} of unknown outcome, ` +
      `${sum(({ faults }) => faults)} faults`,
  );
  if (count("broken") > 0) return "broken";
  return count("not checked") > 0 ? "not checked" : "kept";
}

/**
 * Runs one round. An exception counts as "not checked", because a cluster that doesn't start proves nothing.
 */
async function tryRound(options: ChaosOptions, seed: number): Promise<RoundReport> {
  const { healing, topology, roundSeconds, faultSecondsMax } = options;
  const round = { ...options, seed, seconds: roundSeconds, command: repeatCommand(options, seed) };
  try {
    return await (healing === undefined
      ? runRound({ ...round, faultMsMax: faultSecondsMax * 1000 }, print)
      : runHealingRound({ ...round, ...healing, members: topology.members }, print));
  } catch (error) {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    return { kind: "not checked", text, operations: 0, unknown: 0, faults: 0 };
  }
}

async function runWrites(options: ChaosOptions): Promise<RoundReport["kind"]> {
  const [fault] = options.faults;
  if (fault === undefined || options.faults.length > 1) {
    print("--acknowledged-writes needs one --fault");
    return "not checked";
  }
  const { kind, text } = await runAcknowledgedWrites(
    {
      ...{ fault, seed: options.seed, topology: options.topology, count: options.acknowledgedWrites! },
      faultMsMax: options.faultSecondsMax * 1000,
      command: repeatCommand(options, options.seed),
    },
    print,
  );
  print(`${kind}. ${text}`);
  return kind;
}

function repeatCommand(options: ChaosOptions, seed: number): string {
  const { members, brokers } = options.topology;
  const { healing } = options;
  return [
    "npm run chaos --",
    ...(options.acknowledgedWrites === undefined
      ? [
          "--minutes 0.01",
          `--round-seconds ${options.roundSeconds}`,
          `--workload ${options.workloads.join(",")}`,
        ]
      : [`--acknowledged-writes ${options.acknowledgedWrites}`]),
    `--seed ${seed} --fault ${(healing?.faults ?? options.faults).join(",")}`,
    healing ? `--auto-heal --at-once ${healing.atOnce}` : `--fault-seconds ${options.faultSecondsMax}`,
    `--topology members=${members},brokers=${brokers}`,
  ].join(" ");
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
