import type { Check } from "./rank";

/** Runs checks of one kind in their order, and stops them after `withinMs`. */
export type RunChecks = (kind: Check["kind"], names: readonly string[], withinMs: number) => Promise<void>;

/** Mutants come first, but a wide change has so many that no time would be left for its specs. */
const MUTANTS_FIRST_SHARE = 1 / 3;

/** Gives the time that is left to the checks, in their order. */
export async function runInTime(
  checks: readonly Check[],
  leftMs: () => number,
  run: RunChecks,
): Promise<void> {
  const mutants = checks.filter(({ kind }) => kind === "mutant");
  const lastSpec = checks.findLastIndex(({ kind }) => kind !== "mutant");
  // The last batch has all mutants, so that those of the first batch which didn't fit get the rest of the time.
  const batches = batchesOf([...checks.slice(0, lastSpec + 1), ...mutants]);
  for (const batch of batches) {
    const { kind, names } = batch;
    const share = kind === "mutant" && batch !== batches.at(-1) ? MUTANTS_FIRST_SHARE : 1;
    const neededMs = typeof kind === "string" ? 0 : kind.minutesMin * 60_000;
    if (leftMs() > neededMs) await run(kind, names, leftMs() * share);
  }
}

interface Batch {
  readonly kind: Check["kind"];
  readonly names: string[];
}

function batchesOf(checks: readonly Check[]): Batch[] {
  const batches: Batch[] = [];
  for (const { kind, name } of checks) {
    if (batches.at(-1)?.kind !== kind) batches.push({ kind, names: [] });
    batches.at(-1)!.names.push(name);
  }
  return batches;
}
