import { runSeed } from "./run-seed";
import type { Schedule } from "./schedule";
import { SEEDS_MS_MAX, simulateSeeds } from "./simulate-seeds";
import { Simulation } from "./simulation";

// Goal: no seed breaks a guarantee. Method: a cluster of real actors with simulated time, broker and disks, see
// simulation.ts. QUORATE_SEED=<seed> repeats one failing seed; QUORATE_SEEDS=<count> runs more of them. `npm run
// simulate` does the same outside of jest.
const first = Number(process.env["QUORATE_SEED"] ?? 1);
const count = process.env["QUORATE_SEED"] === undefined ? Number(process.env["QUORATE_SEEDS"] ?? 400) : 1;

describe("a simulated cluster", () => {
  it(
    `keeps all guarantees with ${count} seeds from ${first} on`,
    () => simulateSeeds(first, count),
    SEEDS_MS_MAX,
  );

  it("gives the same result twice for the same seed", () => {
    for (const seed of [3, 14, 15]) {
      // The second run gets its schedule as data.
      const schedule = JSON.parse(JSON.stringify(new Simulation(seed).schedule)) as Schedule;
      expect(new Simulation(seed, schedule).run()).toEqual(runSeed(seed));
    }
  });
});
