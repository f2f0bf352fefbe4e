// Goal: `recover` and `site failover` lose no write unasked, and can always be repeated. Method: real
// raft-nodes and the real planning on virtual time, against the true history of the clients.
import { runRecovery } from "./run-recovery";

const { QUORATE_SEED: first, QUORATE_SEEDS: count } = process.env;
/**
 * Together these seeds catch all of `recovery.mutants.ts`. After a change to the order of the random values,
 * run those mutants again.
 */
const PINNED_SEEDS = [1, 2, 6, 9, 10, 11, 19, 31, 102];
const SEEDS =
  (first ?? count) === undefined
    ? PINNED_SEEDS
    : Array.from({ length: Number(count ?? 1) }, (_, index) => Number(first ?? 1) + index);

describe("a recovery that is interrupted, repeated and regretted", () => {
  it.each(SEEDS)(
    "ends in one cluster, and loses only writes that the operator has given up (seed %i)",
    async (seed) => {
      await expect(runRecovery(seed)).resolves.toBeUndefined();
    },
  );
});
