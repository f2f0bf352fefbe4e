import { availableParallelism } from "node:os";
import { basename, join } from "node:path";
import { inspect } from "node:util";
import { Worker } from "node:worker_threads";
import { Command, Option } from "commander";
import { USUAL_SEED_COUNT } from "./rare-states";
import { replayCommand } from "./run-seed";
import { RunSet } from "./run-set";
import { LAST_SEED_WITHOUT_WITNESS } from "./seed-options";
import { failsRun, parsePositiveInteger, SeedRange, withSeedFlags, type SeedFlags } from "./seed-range";
import type { SeedResult } from "./seed-worker";

// npm run simulate: runs seeds outside of jest, each job in its own thread. The exit code is 1 if a seed
// broke a guarantee (but see `failsRun`), or if the set did not reach all required states.

interface SimulateOptions extends SeedFlags {
  readonly witness?: true;
  readonly rareStates?: true;
  readonly jobs: number;
}

const PROGRESS_MS = 5000;
/** In the same directory. Bundled if this file is bundled. */
const WORKER = join(__dirname, basename(__filename).replace("simulate", "seed-worker"));

function parseOptions(argv: readonly string[]): SimulateOptions {
  const rareStates = new Option(
    "--rare-states",
    "check the simulation itself: play the lowest seeds until all rare states were reached",
  );
  return withSeedFlags(new Command("simulate"))
    .description("Plays simulated clusters, one per seed, and checks every promise.")
    .addOption(
      new Option(
        "--witness",
        `play seeds with a witness: those above ${LAST_SEED_WITHOUT_WITNESS}`,
      ).conflicts("first"),
    )
    .addOption(rareStates.conflicts(["minutes", "first"]).implies({ seeds: USUAL_SEED_COUNT }))
    .option(
      "--jobs <count>",
      "threads that play them",
      parsePositiveInteger,
      Math.min(2, availableParallelism()),
    )
    .parse([...argv], { from: "user" })
    .opts<SimulateOptions>();
}

/**
 * Runs seeds in a thread until `take` has none left. An uncaught error ends the thread, and counts as a
 * failure of its seed.
 */
function runSeedsInWorker(
  take: () => number | undefined,
  onResult: (result: SeedResult) => void,
): Promise<void> {
  let seed = take();
  return new Promise((resolve) => {
    if (seed === undefined) return resolve();
    const worker = new Worker(WORKER);
    worker.on("message", (result: SeedResult) => {
      onResult(result);
      const next = take();
      if (next === undefined) void worker.terminate();
      else {
        seed = next;
        worker.postMessage(seed);
      }
    });
    worker.on("error", (error) => onResult({ seed: seed!, failure: `Seed ${seed}: ${inspect(error)}` }));
    worker.on("exit", () => resolve());
    worker.postMessage(seed);
  });
}

async function main(argv: readonly string[]): Promise<number> {
  const options = parseOptions(argv);
  const range = new SeedRange(options, options.witness ? LAST_SEED_WITHOUT_WITNESS : 0);
  const { first } = range;
  const set = new RunSet(
    first > LAST_SEED_WITHOUT_WITNESS ? "witness" : "usual",
    options.seeds === undefined ? "new" : "fixed",
  );
  /**
   * The seeds that are running. The progress line names them, so that a seed which never ends can be repeated
   * too.
   */
  const runningSeeds = new Set<number>();
  const failed: number[] = [];
  const startedAt = performance.now();
  const describeProgress = (): string => {
    const seconds = (performance.now() - startedAt) / 1000;
    const { user, system } = process.cpuUsage();
    const virtualSeconds = set.virtualMs / 1000;
    const ratio = (virtualSeconds / ((user + system) / 1e6)).toFixed(0);
    const done = set.seeds + failed.length;
    return (
      `${done} seeds, ${failed.length} failed, ${(done / seconds).toFixed(2)} seeds/s, ` +
      `${virtualSeconds.toFixed(0)} virtual seconds, ${ratio} of them per CPU second`
    );
  };
  const progress = setInterval(
    () => console.error(`${describeProgress()}; playing ${[...runningSeeds].join(", ")}`),
    PROGRESS_MS,
  );
  const take = (): number | undefined => {
    const seed = options.rareStates && set.hasReachedAll ? undefined : range.take();
    if (seed !== undefined) runningSeeds.add(seed);
    return seed;
  };
  const onResult = (result: SeedResult): void => {
    runningSeeds.delete(result.seed);
    if ("report" in result) return set.add(result.report);
    failed.push(result.seed);
    console.error(result.failure);
  };
  await Promise.all(Array.from({ length: options.jobs }, () => runSeedsInWorker(take, onResult)));
  clearInterval(progress);
  for (const [name, sum] of Object.entries(set.sums)) console.log(`${String(sum).padStart(9)}  ${name}`);
  console.log(`${describeProgress()}; from seed ${first} on`);
  const { shortfalls } = set;
  for (const text of shortfalls) console.log(text);
  for (const seed of failed) console.log(`failed: ${replayCommand(seed)}`);
  if (failed.length === 0) console.log("every promise was kept");
  return failsRun(options, { passed: set.seeds, failed: failed.length }) || shortfalls.length > 0 ? 1 : 0;
}

void main(process.argv.slice(2)).then((code) => {
  process.exitCode = code;
});
