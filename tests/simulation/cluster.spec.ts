import { join } from "node:path";
import { run, succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { runSeed } from "./run-seed";
import type { Schedule } from "./schedule";
import { LAST_SEED_WITHOUT_WITNESS } from "./seed-options";
import { Simulation } from "./simulation";

const SEEDS = 5;
const SEEDS_MS_MAX = 15 * 60_000;

// Goal: no seed breaks a guarantee. Method: a cluster of real actors with simulated time, broker and disks,
// see simulation.ts. `npm run simulate` plays new seeds.
describe("a simulated cluster", () => {
  it(
    `keeps all guarantees with the first ${SEEDS} seeds`,
    async () => {
      // Runs a bundle in its own process, because jest's module loader makes it take about twice the time.
      await using directory = await temporaryDirectory("simulation");
      await succeed(nodeExecutable, [
        join(repositoryRoot, "infra/scripts/bundle-simulation.mjs"),
        directory.path,
      ]);
      const program = ["--max-semi-space-size=64", join(directory.path, "simulate.bundle.js")];
      const seeds = ["--first", "1", "--seeds", `${SEEDS}`, "--jobs", "1"];
      const { exitCode, signal, stdout, stderr } = await run(nodeExecutable, [...program, ...seeds], {
        timeoutMs: SEEDS_MS_MAX,
      });
      if (exitCode !== 0)
        throw new Error(`The simulation ended with ${exitCode ?? signal}.\n${stderr}\n${stdout}`);
    },
    SEEDS_MS_MAX,
  );

  it(
    "gives the same result twice for the same seed",
    async () => {
      for (const seed of [3, 14, 15, LAST_SEED_WITHOUT_WITNESS + 1]) {
        // The second run gets its schedule as data.
        const schedule = JSON.parse(JSON.stringify(new Simulation(seed).schedule)) as Schedule;
        expect(await new Simulation(seed, schedule).run()).toEqual(await runSeed(seed));
      }
    },
    SEEDS_MS_MAX,
  );
});
