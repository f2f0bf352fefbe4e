// Runs seeds of the members' lives: `FIRST COUNT [sites|witness|both]`. A single seed prints all that happens.
import { inspect } from "node:util";
import { TOPOLOGIES } from "./chronicle";
import { runLife } from "./run-life";

const SHOWN_SEEDS = 5;

async function main(first: number, count: number, named = "plain"): Promise<void> {
  const topology = TOPOLOGIES.find((one) => one === named);
  if (topology === undefined) throw new TypeError(`The topology must be one of: ${TOPOLOGIES.join(", ")}`);
  const trace = (line: string, details?: object): void =>
    console.log(line, details ? inspect(details, { depth: 5, breakLength: Infinity, compact: true }) : "");
  const failures = new Map<string, number[]>();
  for (let seed = first; seed < first + count; seed += 1)
    await runLife(seed, count === 1 ? trace : undefined, topology).catch((error: Error) => {
      if (count === 1) console.log(error.stack);
      const kind = error.message.replace(/\d+/g, "N").slice(0, 60);
      failures.set(kind, [...(failures.get(kind) ?? []), seed]);
    });
  for (const [kind, seeds] of failures)
    console.log(`${seeds.length} failed: ${kind} (seeds ${seeds.slice(0, SHOWN_SEEDS).join(", ")})`);
  console.log(`${count - [...failures.values()].flat().length} of ${count} seeds passed`);
  process.exitCode = failures.size === 0 ? 0 : 1;
}

void main(Number(process.argv[2] ?? 1), Number(process.argv[3] ?? 1), process.argv[4]);
