// Goal: `recover` and `site failover` lose no write unasked, and can always be repeated. Method: real raft-nodes and the real planning on
// virtual time, against the true history of the clients.
import { runRecovery } from "./run-recovery";

const { QUORATE_SEED: first, QUORATE_SEEDS: count } = process.env;
/** Together they catch all of `recovery.mutants.ts`. After a change to the draws, hunt those again. */
const FIXED = [1, 2, 6, 9, 10, 11, 19, 31, 102];
const SEEDS =
  (first ?? count) === undefined
    ? FIXED
    : Array.from({ length: Number(count ?? 1) }, (_, at) => Number(first ?? 1) + at);

describe("a recovery that is interrupted, repeated and regretted", () => {
  it.each(SEEDS)(
    "ends in one cluster, and loses only writes that the operator has given up (seed %i)",
    async (seed) => {
      await expect(runRecovery(seed)).resolves.toBeUndefined();
    },
  );
});
