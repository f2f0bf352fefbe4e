// npm run simulate:lives: runs seeds of the lifecycle simulation. The exit code is 1 if a seed broke a rule
// (but see `failsRun`).
import { inspect } from "node:util";
import { Command, Option } from "commander";
import { failsRun, SeedRange, withSeedFlags, type SeedFlags } from "../seed-range";
import { FIRST_SEED_WITH_SLOW_RECOVERY, TOPOLOGIES, type Topology } from "./seed-context";
import { runLifecycleSeed } from "./run-lifecycle-seed";

/** How many seeds are printed for each kind of failure. */
const SHOWN_SEEDS = 5;

function trace(line: string, details?: object): void {
  console.log(line, details ? inspect(details, { depth: 5, breakLength: Infinity, compact: true }) : "");
}

async function main(): Promise<void> {
  const options = withSeedFlags(new Command("simulate:lives"))
    .description(
      "Plays the accidents of an operator, one cluster per seed. A single seed prints all that happens.",
    )
    .addOption(new Option("--topology <name>", "by default they take turns").choices(TOPOLOGIES))
    .parse()
    .opts<SeedFlags & { readonly topology?: Topology }>();
  const isSingle = options.seeds === 1;
  const range = new SeedRange(options, FIRST_SEED_WITH_SLOW_RECOVERY);
  const failures = new Map<string, number>();
  let played = 0;
  console.log(`from seed ${range.first} on`);
  for (let seed = range.take(); seed !== undefined; seed = range.take()) {
    const topology = options.topology ?? TOPOLOGIES[seed % TOPOLOGIES.length]!;
    played += 1;
    await runLifecycleSeed(seed, isSingle ? trace : undefined, topology).catch((error: Error) => {
      const kind = error.message.replace(/\d+/g, "N").slice(0, 60);
      failures.set(kind, (failures.get(kind) ?? 0) + 1);
      if (failures.get(kind)! > SHOWN_SEEDS) return;
      console.log(isSingle ? error.stack : error.message);
      console.log(`failed: npm run simulate:lives -- --first ${seed} --seeds 1 --topology ${topology}`);
    });
  }
  const failed = [...failures.values()].reduce((sum, count) => sum + count, 0);
  console.log(`${played - failed} of ${played} seeds passed`);
  process.exitCode = failsRun(options, { passed: played - failed, failed }) ? 1 : 0;
}

void main();
