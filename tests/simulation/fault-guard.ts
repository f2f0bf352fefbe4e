import { RANDOM_FAULT_KINDS } from "./generate-schedule";
import type { FaultCounts } from "./nemesis";
import type { FaultKind } from "./schedule";

/** On average, at least one in this number of seeds must have each kind of fault. */
const SEEDS_PER_FAULT = 50;

/** Returns the kinds of faults that occurred too rarely to prove anything, with their counts. */
export function rareFaults(
  counts: readonly FaultCounts[],
  kinds: readonly FaultKind[] = RANDOM_FAULT_KINDS,
): string[] {
  return kinds.flatMap((kind) => {
    const total = counts.reduce((sum, { [kind]: count = 0 }) => sum + count, 0);
    return total <= counts.length / SEEDS_PER_FAULT ? [`${kind}: ${total} in ${counts.length} seeds`] : [];
  });
}
