// npm run simulate:backups: runs seeds of the backup simulation. The exit code is 1 if a seed broke a rule
// (but see `failsRun`).
import "./instant-compression";
import { inspect } from "node:util";
import { Command } from "commander";
import { failsRun, SeedRange, withSeedFlags, type SeedFlags } from "../seed-range";
import { runBackups } from "./run-backups";
import { DAY, SECOND } from "./times";

/** How many seeds are printed for each kind of failure. */
const SHOWN_SEEDS = 3;

function trace(line: string, details?: object): void {
  console.log(line, details ? inspect(details, { depth: 5, breakLength: Infinity, compact: true }) : "");
}

async function main(): Promise<void> {
  const options = withSeedFlags(new Command("simulate:backups"))
    .description(
      "Plays the accidents of clusters that share a backup target. A single seed prints all that happens.",
    )
    .parse()
    .opts<SeedFlags>();
  const isSingle = options.seeds === 1;
  const range = new SeedRange(options);
  const failures = new Map<string, number>();
  const total = { passed: 0, failed: 0, tickedMs: 0, skippedMs: 0 };
  console.log(`from seed ${range.first} on`);
  for (let seed = range.take(); seed !== undefined; seed = range.take()) {
    try {
      const { time, skippedMs } = await runBackups(seed, { trace: isSingle ? trace : undefined });
      total.passed += 1;
      total.tickedMs += time.now();
      total.skippedMs += skippedMs;
    } catch (error) {
      const { message, stack } = error as Error;
      const kind = message.replace(/\S*\d\S*/g, "N").slice(0, 80);
      total.failed += 1;
      failures.set(kind, (failures.get(kind) ?? 0) + 1);
      if (failures.get(kind)! > SHOWN_SEEDS) continue;
      console.log(isSingle ? stack : message);
      console.log(`failed: npm run simulate:backups -- --first ${seed} --seeds 1`);
    }
  }
  const hours = total.tickedMs / (3600 * SECOND);
  const days = total.skippedMs / DAY;
  console.log(
    `${total.passed} of ${total.passed + total.failed} seeds passed, with ${hours.toFixed(1)} hours ticked and ${days.toFixed(0)} days skipped`,
  );
  process.exitCode = failsRun(options, total) ? 1 : 0;
}

void main();
