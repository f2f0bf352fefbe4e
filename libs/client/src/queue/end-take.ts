import { isExhausted } from "../calls/refusals";
import { compare, operation, type TransactionPlan } from "../kv/transaction";
import type { TransactionResult } from "../values/results";
import { ENDING_PARTS, writesFor, type Ending, type JobKeys, type Take } from "./ending";
import type { QueueContext } from "./queue-context";
import { keysRead } from "./queue-keys";

export interface EndTakeOptions {
  /** Runs a transaction. It may repeat it, because none takes effect twice. */
  readonly commit: (plan: TransactionPlan) => Promise<TransactionResult>;
  /** Returns whether the caller would rather keep the job than end the take without its delay. */
  readonly mayKeep?: () => boolean;
}

/**
 * Reads the keys of a job, and writes what the ending of a take makes of them.
 *
 * @returns False if a quota has no room for the delay, and the caller keeps the job.
 */
export async function endTake(
  ending: Ending,
  take: Take,
  { commit, mayKeep }: EndTakeOptions,
  { keys, attemptsMax, wallClock, died }: QueueContext,
): Promise<boolean> {
  const reads = ENDING_PARTS.map((part) => operation.get(keys.of(part, take.id)));
  for (let isFrugal = false; ;) {
    const { results } = await commit({ conditions: [], then: reads, otherwise: [] });
    const found = Object.fromEntries(
      ENDING_PARTS.map((part, at) => [part, keysRead(results[at])[0]]),
    ) as JobKeys;
    const writes = writesFor(ending, take, found, { keys, attemptsMax, now: wallClock(), isFrugal });
    if (writes === undefined) return true;
    const conditions = ENDING_PARTS.map((part) =>
      compare.modRevision(keys.of(part, take.id), "=", found[part]?.modRevision ?? 0),
    );
    try {
      if (!(await commit({ conditions, then: writes.then, otherwise: [] })).succeeded) continue;
      if (writes.diesAfter !== undefined) died(take.id, writes.diesAfter);
      return true;
    } catch (error) {
      if (isFrugal || !isExhausted(error)) throw error;
      if (take.traceparent !== undefined) {
        // The trace is given up first, so that it never costs a job its delay or its excuse.
        take = { id: take.id, revision: take.revision };
        continue;
      }
      if (writes.isDelayed === true && mayKeep?.() === true) return false;
      isFrugal = true;
    }
  }
}
