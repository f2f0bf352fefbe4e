import { randomDirectMode } from "./direct-mode";
import { writeRegression } from "./regression";
import { shrinkSeed } from "./shrink-schedule";
import { Simulation } from "./simulation";
import type { SimulationReport } from "./simulation-report";

/**
 * How many runs the shrinking of a failed seed may take, which is a minute or two. `npm run simulate:shrink`
 * tries longer.
 */
const SHRINK_RUNS_MAX = 60;

/**
 * Runs one seed. If it fails, its schedule is shrunk and written as a regression file.
 *
 * @throws {Error} A guarantee was broken. The message has the finding, the seed, and the command to repeat
 *   it.
 */
export async function runSeed(seed: number): Promise<SimulationReport> {
  try {
    return await new Simulation(seed).run();
  } catch (error) {
    const { message } = error as Error;
    throw new Error(
      `Seed ${seed} (replay it with ${replayCommand(seed)}): ${message}\n${await shrinkAndDescribe(seed)}`,
      {
        cause: error,
      },
    );
  }
}

export function replayCommand(seed: number): string {
  return `npm run simulate -- --first ${seed} --seeds 1`;
}

async function shrinkAndDescribe(seed: number): Promise<string> {
  const shrunk = await shrinkSeed(seed, SHRINK_RUNS_MAX);
  if (shrunk === undefined) return "It did not fail again: the simulation is not deterministic";
  const { schedule, error, itemsBefore } = shrunk;
  const file = writeRegression(`seed-${seed}`, {
    seed,
    why: error.message,
    schedule,
    direct: randomDirectMode(seed),
  });
  return `Shrunk from ${itemsBefore} to ${schedule.length} items of its schedule, which are in ${file} now`;
}
