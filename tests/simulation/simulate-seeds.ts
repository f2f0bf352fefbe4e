import { join } from "node:path";
import { run, succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";

/** The seeds up to this one run in `npm test`. */
export const FIRST_SEEDS = 20;
/** The seeds get only the processor time that other tests leave, so they may end last. A seed that hangs is found by its processor time. */
export const SEEDS_MS_MAX = 120 * 60_000;
const PROCESSOR_SECONDS_MAX = 80 * 60;

/** Simulates `count` seeds from `first` on, as `npm run simulate` does. @throws {Error} A seed breaks a guarantee. */
export async function simulateSeeds(first: number, count: number): Promise<void> {
  // Runs a bundle in its own process, because jest's module loader makes it take about twice the time.
  await using folder = await temporaryFolder("simulation");
  await succeed(nodeExecutable, [join(repositoryRoot, "infra/scripts/bundle-simulation.mjs"), folder.path]);
  const bundle = join(folder.path, "simulate.bundle.js");
  const seeds = ["--first", `${first}`, "--seeds", `${count}`, "--jobs", count > FIRST_SEEDS ? "2" : "1"];
  // At low priority, because the seeds run on virtual time, and tests with real clusters have deadlines.
  const { exitCode, signal, stdout, stderr } = await run(
    "sh",
    [
      "-c",
      `ulimit -t ${PROCESSOR_SECONDS_MAX} && exec nice "$@"`,
      "simulate",
      nodeExecutable,
      "--max-semi-space-size=64",
      bundle,
      ...seeds,
    ],
    { timeoutMs: SEEDS_MS_MAX },
  );
  if (exitCode !== 0)
    throw new Error(`The simulation ended with ${exitCode ?? signal}.\n${stderr}\n${stdout}`);
}
