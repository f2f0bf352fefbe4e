import { cpus } from "node:os";
import { parseArgs } from "node:util";

import { processUsage } from "../harness/process-usage";
import { etcdLoadTool } from "./etcd-load-tool";
import { kubernetesLoad } from "./kubernetes-load";
import { FAILED, ownGenerator, type Measure, type ScenarioFigures } from "./measure-scenario";
import { pairedFigure } from "./paired-figures";
import { MEMBERS, startStackedTargets, type StackedTarget } from "./stacked-targets";
import { textTable } from "./text-table";

const usage = `Compares three \`quorate member\` processes, each with its own broker, with three members of etcd.

  --load-tool PATH     the load comes from etcd's own tool, \`benchmark\`, in place of our generator
  --kubernetes         the load comes through the kube-apiserver on the PATH
  --rounds N           measurements of everything (5)
  --seconds N          length of one measurement (1); with the two options above, a factor for its number of calls
  --only TEXTS         scenarios whose name contains one of these texts, separated by commas
  --round-trips N,...  delays of the network between the members, in milliseconds (0,2; with the two options above, 0)
  --program DIR        also measures another build of Quorate: the folder of its checkout
  --plain              without TLS
  --list               shows the names of the scenarios

The environment variable ETCD_PROGRAM can name another etcd than that on the PATH.`;

type Samples = ReadonlyMap<string, readonly ScenarioFigures[]>;

/** The figures of the report, with their numbers of decimals. */
const COLUMNS = {
  "calls/s": 0,
  "p50 ms": 2,
  "p99 ms": 2,
  "CPU µs/call": 0,
  "disk B/call": 0,
  "gen. cores": 2,
} as const satisfies Partial<Record<keyof ScenarioFigures, number>>;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      "load-tool": { type: "string" },
      kubernetes: { type: "boolean", default: false },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "1" },
      only: { type: "string", default: "" },
      "round-trips": { type: "string" },
      program: { type: "string", multiple: true, default: [] },
      plain: { type: "boolean", default: false },
      list: { type: "boolean", default: false },
    },
  });
  const tool = values["load-tool"];
  if (values.kubernetes && tool !== undefined) throw new TypeError("choose one source of load");
  const suite = values.kubernetes ? kubernetesLoad : tool === undefined ? ownGenerator : etcdLoadTool(tool);
  if (values.list) return console.log(suite.scenarioNames.join("\n"));
  const rounds = Number(values.rounds);
  const seconds = Number(values.seconds);
  const roundTrips = (values["round-trips"] ?? (suite === ownGenerator ? "0,2" : "0")).split(",").map(Number);
  const chosen = suite.scenarioNames.filter((name) =>
    values.only.split(",").some((text) => name.includes(text)),
  );
  if (!(rounds >= 1) || !(seconds > 0) || !roundTrips.every((ms) => ms >= 0) || chosen.length === 0)
    throw new TypeError("an option has a wrong value");
  for (const roundTripMs of roundTrips) {
    await using cleanUp = new AsyncDisposableStack();
    progress(`starting and filling the members, with a round trip of ${roundTripMs} ms`);
    const targets = await startStackedTargets(cleanUp, {
      roundTripMs,
      isPlain: values.plain,
      builds: values.program,
    });
    const measure = await suite.start(targets, cleanUp);
    // Our generator warms up within each measurement.
    if (suite !== ownGenerator) await warmUp(targets, chosen, measure);
    const writtenBytes = (): number[] => targets.map(({ pids }) => processUsage(pids()).writtenBytes);
    const before = writtenBytes();
    const samples = await measureAll(targets, { rounds, seconds, chosen, measure });
    const written = writtenBytes().map((bytes, at) => (bytes - before[at]!) / MEMBERS);
    console.log(
      [
        `${cpus().length} cores, round trip between members ${roundTripMs} ms, medians of ${rounds} rounds`,
        "",
        figuresTable(targets, chosen, samples),
        "",
        `Bytes that a member wrote to disk in all, for each byte of the values: ${amplifications(targets, chosen, written, samples)}`,
        "",
      ].join("\n"),
    );
  }
}

/** Runs each scenario once without measuring it, so that V8 has compiled its code. */
async function warmUp(
  targets: readonly StackedTarget[],
  chosen: readonly string[],
  measure: Measure,
): Promise<void> {
  progress("warming up");
  // With few scenarios, each must run longer for that.
  const scale = Math.max(0.5, 2 / chosen.length);
  for (const scenario of chosen)
    for (const target of targets) await measure(scenario, target, { scale, round: 0 });
}

/** @returns The samples of each scenario and target, by {@link cellOf}. */
async function measureAll(
  targets: readonly StackedTarget[],
  options: {
    readonly rounds: number;
    readonly seconds: number;
    readonly chosen: readonly string[];
    readonly measure: Measure;
  },
): Promise<Samples> {
  const { rounds, seconds, chosen, measure } = options;
  const samples = new Map<string, ScenarioFigures[]>();
  for (let round = 0; round < rounds; round += 1) {
    for (const scenario of chosen) {
      // Every second round has the reverse order, so that no target always follows the same one.
      for (const target of round % 2 === 0 ? targets : targets.toReversed()) {
        const cell = cellOf(scenario, target);
        const sample = await measure(scenario, target, { scale: seconds, round }).catch((error: unknown) => {
          progress(`${cell}: ${String(error)}`);
          return FAILED;
        });
        samples.set(cell, [...(samples.get(cell) ?? []), sample]);
        progress(`round ${round + 1}/${rounds}  ${cell}: ${JSON.stringify(sample)}`);
      }
    }
  }
  return samples;
}

function cellOf(scenario: string, target: StackedTarget): string {
  return `${scenario}: ${target.name}`;
}

/**
 * Unlike the figures of single scenarios, it includes what is written later, such as compactions of files.
 */
function amplifications(
  targets: readonly StackedTarget[],
  chosen: readonly string[],
  written: readonly number[],
  samples: Samples,
): string {
  const putBytesTo = (target: StackedTarget): number =>
    chosen
      .flatMap((scenario) => samples.get(cellOf(scenario, target)) ?? [])
      .reduce((sum, { putBytes }) => sum + putBytes, 0);
  return targets
    .map((target, at) => `${target.name} ${(written[at]! / putBytesTo(target)).toFixed(2)}`)
    .join(", ");
}

/** Each target has its ratios to etcd in brackets. */
function figuresTable(
  targets: readonly StackedTarget[],
  chosen: readonly string[],
  samples: Samples,
): string {
  const rows = chosen.flatMap((scenario) =>
    targets.map((target) => {
      const [own, rivals] = [target, targets[0]!].map((one) => samples.get(cellOf(scenario, one)) ?? []);
      const columns = Object.entries(COLUMNS).map(([name, digits]) => {
        const { value, ratio } = pairedFigure(name, own!, rivals!);
        if (Number.isNaN(value)) return "";
        const compared = target === targets[0] ? "" : ` (${ratio.toFixed(2)}x)`;
        const rounded = { minimumFractionDigits: digits, maximumFractionDigits: digits };
        return `${value.toLocaleString("en-US", rounded)}${compared}`;
      });
      const failures = own!.reduce((sum, sample) => sum + sample.failures, 0);
      return [scenario, target.name, ...columns, `${failures}`];
    }),
  );
  const head = ["scenario", "target", ...Object.keys(COLUMNS), "failures"];
  return textTable(head, rows, ["scenario", "target"]);
}

function progress(text: string): void {
  process.stderr.write(`${text}\n`);
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
