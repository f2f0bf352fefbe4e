import { FIRST_SEEDS, SEEDS_MS_MAX, simulateSeeds } from "./simulate-seeds";

// The short form of cluster.spec.ts.
describe("a simulated cluster", () => {
  it(
    `keeps all guarantees with the first ${FIRST_SEEDS} seeds`,
    () => simulateSeeds(1, FIRST_SEEDS),
    SEEDS_MS_MAX,
  );
});
