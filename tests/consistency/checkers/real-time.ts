import type { Operation } from "./history";
import { reportViolation } from "./violation";

/** An operation with its revision. */
export interface OrderedOperation {
  readonly operation: Operation;
  readonly revision: number;
  /** True if the operation created this revision, false if it only saw it. */
  readonly isChange: boolean;
}

/**
 * Checks that the order of revisions agrees with real time. A change must have a higher revision than all
 * operations that had returned before its call. A read must have at least the same.
 *
 * @throws {HistoryViolation}
 */
export function checkRealTime(
  ordered: readonly OrderedOperation[],
  violation = "an operation comes before another one that had returned before its call",
): void {
  const byCall = ordered.toSorted((a, b) => a.operation.calledAt - b.operation.calledAt);
  const byReturn = ordered.toSorted((a, b) => a.operation.returnedAt - b.operation.returnedAt);
  let newest: OrderedOperation | undefined;
  let returnedCount = 0;
  for (const current of byCall) {
    for (; byReturn[returnedCount]!.operation.returnedAt < current.operation.calledAt; returnedCount += 1) {
      const candidate = byReturn[returnedCount]!;
      if (newest === undefined || candidate.revision > newest.revision) newest = candidate;
    }
    if (newest === undefined) continue;
    const revisionMin = current.isChange ? newest.revision + 1 : newest.revision;
    if (current.revision < revisionMin) reportViolation(violation, { one: current, newest });
  }
}
