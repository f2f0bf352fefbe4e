// Goal: applications ride through whatever the cluster survives. Method: the real client library against real
// members, gateways and fan-outs on virtual time, with partitions that the clients can see across.
import { runClients } from "./run-clients";

const { QUORATE_SEED: first, QUORATE_SEEDS: count } = process.env;
/**
 * Together these seeds have every fault, and catch their part of `client.mutants.ts`. After a change to the
 * order of the random values, run those mutants again.
 */
const PINNED_SEEDS = [6, 9, 12, 19, 28, 39, 41];
const SEEDS =
  (first ?? count) === undefined
    ? PINNED_SEEDS
    : Array.from({ length: Number(count ?? 1) }, (_, index) => Number(first ?? 1) + index);

describe("the client library in a cluster with faults", () => {
  it.each(SEEDS)("writes again soon, reports true outcomes, and misses no event (seed %i)", async (seed) => {
    await expect(runClients(seed)).resolves.toBeUndefined();
  });
});
