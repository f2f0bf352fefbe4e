import { parentPort } from "node:worker_threads";
import { runSeed } from "./run-seed";
import type { SimulationReport } from "./simulation-report";

/** A worker's result for one seed. */
export type SeedResult =
  | { readonly seed: number; readonly report: SimulationReport }
  | { readonly seed: number; readonly failure: string };

parentPort?.on(
  "message",
  (seed: number) => void runAndCatch(seed).then((result) => parentPort!.postMessage(result)),
);

async function runAndCatch(seed: number): Promise<SeedResult> {
  try {
    return { seed, report: await runSeed(seed) };
  } catch (error) {
    return { seed, failure: (error as Error).message };
  }
}
