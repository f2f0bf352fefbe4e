import { DRAWN_FAULTS } from "./draw-schedule";
import type { FaultCounts } from "./nemesis";
import type { FaultKind } from "./schedule";

/** On average, at least one in this number of seeds must have each kind of fault. */
const SEEDS_PER_FAULT = 50;

/** Returns the kinds of faults that occurred too rarely to prove anything, with their counts. */
export function rareFaults(
  counts: readonly FaultCounts[],
  kinds: readonly FaultKind[] = DRAWN_FAULTS,
): string[] {
  return kinds.flatMap((kind) => {
    const done = counts.reduce((sum, { [kind]: count = 0 }) => sum + count, 0);
    return done <= counts.length / SEEDS_PER_FAULT ? [`${kind}: ${done} in ${counts.length} seeds`] : [];
  });
}
