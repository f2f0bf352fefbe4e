import { cpus } from "node:os";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { ROWS, startShared, type Row } from "./fairness/rows";
import type { Store, Target } from "./fairness/store";
import { VICTIM_CALLS } from "./fairness/victim";
import { textTable } from "./text-table";

const usage = `Measures the small calls of one client, the victim, while another one floods Quorate or etcd.

  --only TEXTS         rows whose name contains one of these texts, separated by semicolons
  --list               shows the names of the rows
  --targets NAMES      of etcd, quorate, program; separated by commas (all).
  --program DIR        also measures another build of Quorate: the folder of its checkout
  --seconds N          length of one measurement (3)
  --victim-over-nats   the victim calls Quorate over NATS in place of gRPC
  --memory-limit SIZE  of the member that answers the lists of 190 MB (none)

The environment variable ETCD_PROGRAM can name another etcd than that on the PATH.`;

const HEAD = [
  ...["flood", "target"],
  ...VICTIM_CALLS.flatMap((call) => [`${call} p50`, "p99"]),
  ...["failed", "flood calls/s", "refused", "flood cores", "remark"],
];

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      only: { type: "string", default: "" },
      list: { type: "boolean", default: false },
      targets: { type: "string", default: "etcd,quorate,program" },
      program: { type: "string" },
      seconds: { type: "string", default: "3" },
      "victim-over-nats": { type: "boolean", default: false },
      "memory-limit": { type: "string" },
    },
  });
  if (values.list) return console.log(ROWS.map(({ name }) => name).join("\n"));
  const isChosen = (name: string): boolean => values.only.split(";").some((text) => name.includes(text));
  const rows = ROWS.filter(({ name }) => isChosen(name));
  const targets = targetsOf(values.targets, values.program);
  const seconds = Number(values.seconds);
  if (!(seconds > 0) || targets.length === 0 || rows.length === 0)
    throw new TypeError("an option has a wrong value");
  const victimWay = values["victim-over-nats"] ? "NATS" : "gRPC";
  const lines = new Map<Row, string[][]>(rows.map((row) => [row, []]));
  for (const target of targets) {
    await using cleanUp = new AsyncDisposableStack();
    let store: Promise<Store> | undefined;
    const shared = (): Promise<Store> => (store ??= startShared(cleanUp, target));
    const context = { target, seconds, victimWay, memoryLimit: values["memory-limit"], shared } as const;
    for (const row of rows.filter(({ appliesTo }) => appliesTo(target))) {
      const line = [row.name, target.name, ...(await row.measure(context).then(cellsOf, cellsOfFailure))];
      lines.get(row)!.push(line);
      process.stderr.write(`${line.join("  ")}\n`);
    }
  }
  console.log(`${cpus().length} cores. The victim's calls in milliseconds, and how many of them failed.\n`);
  console.log(textTable(HEAD, [...lines.values()].flat(), ["flood", "target", "remark"]));
}

function targetsOf(names: string, program: string | undefined): Target[] {
  const build = program === undefined ? undefined : resolve(program);
  return names.split(",").flatMap((name): Target[] => {
    if (name === "etcd" || name === "quorate") return [{ name, isEtcd: name === "etcd" }];
    if (name !== "program") throw new TypeError(`there is no target ${name}`);
    return build === undefined ? [] : [{ name: `quorate (${basename(build)})`, isEtcd: false, build }];
  });
}

function cellsOf({ victim, flood, remark = "" }: Awaited<ReturnType<Row["measure"]>>): string[] {
  const rounded = (value: number): string => value.toFixed(value < 10 ? 1 : 0);
  return [
    ...VICTIM_CALLS.flatMap((call) => [victim.latencies[call].p50, victim.latencies[call].p99]).map(rounded),
    `${victim.failed}`,
    ...(flood
      ? [rounded(flood.responded / flood.seconds), `${flood.refused}`, flood.cores.toFixed(2)]
      : ["", "", ""]),
    remark,
  ];
}

/** One row that fails must not cost the figures of the others. */
function cellsOfFailure(error: unknown): string[] {
  console.error(error);
  process.exitCode = 1;
  return [...HEAD.slice(3).fill(""), `not measured: ${String(error).split("\n")[0]!.slice(0, 60)}`];
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
