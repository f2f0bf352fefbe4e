import { isCopied, JOB_PARTS, type JobKeys } from "@quorate/queue";
import { isExhausted, isRefusal } from "../calls/refusals";
import { compare, operation, type TransactionPlan } from "../kv/transaction";
import type { TransactionResult } from "../values/results";
import { writesFor, type Ending, type Take } from "./ending";
import type { QueueContext } from "./queue-context";
import { keysRead } from "./queue-keys";

export interface EndTakeOptions {
  /** Runs a transaction. It may repeat it, because none takes effect twice. */
  readonly commit: (plan: TransactionPlan) => Promise<TransactionResult>;
  /** Returns whether the caller would rather keep the job than end the take without its delay. */
  readonly mayKeep?: () => boolean;
}

/** The delay of a job that can't be given up, because the size limit of requests was lowered after its `add`. */
const TOO_LARGE_DELAY_MS = 3_600_000;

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
  const reads = JOB_PARTS.map((part) => operation.get(keys.of(part, take.id)));
  for (let isFrugal = false, mustCopy = false; ;) {
    const { results } = await commit({ conditions: [], then: reads, otherwise: [] });
    const found = Object.fromEntries(
      JOB_PARTS.map((part, at) => [part, keysRead(results[at])[0]]),
    ) as JobKeys;
    const writes = writesFor(ending, take, found, { keys, attemptsMax, now: wallClock(), isFrugal });
    // The job lives on, so a copy of its payload is left over from a step that was interrupted or overtaken.
    const hasStaleCopy = isCopied(found) && writes?.diesAfter === undefined;
    const then = [
      ...(writes?.then ?? []),
      ...(hasStaleCopy ? [operation.delete(keys.of("dead", take.id))] : []),
    ];
    if (then.length === 0) return true;
    const conditions = JOB_PARTS.map((part) =>
      compare.modRevision(keys.of(part, take.id), "=", found[part]?.modRevision ?? 0),
    );
    let isCopying = false;
    try {
      if (mustCopy && writes?.diesAfter !== undefined && !isCopied(found)) {
        isCopying = true;
        await commit(keys.copy(found.jobs!, keys.of("dead", take.id)));
        continue;
      }
      if (!(await commit({ conditions, then, otherwise: [] })).succeeded) continue;
      if (writes?.diesAfter !== undefined) died(take.id, writes.diesAfter);
      return true;
    } catch (error) {
      const needsLessRoom = isExhausted(error) || (isRefusal(error, "too-large") && mustCopy && !isCopying);
      if (
        needsLessRoom &&
        writes?.diesAfter !== undefined &&
        "stack" in ending &&
        ending.stack !== undefined
      ) {
        // The stack must never cost a dead job its reason.
        ending = { ...ending, stack: undefined };
        continue;
      }
      if (isRefusal(error, "too-large") && (!mustCopy || isCopying)) {
        // A dead job that is too large to be revived here stays dead, until somebody retries it.
        if (found.jobs === undefined) return true;
        if (isCopying) {
          process.emitWarning(
            `${keys.of("jobs", take.id)} can't be given up, because it is larger than --max-request-bytes. It is tried again in an hour. Cancel it, or raise that limit`,
          );
          ending = { kind: "failed", reason: "", delayMs: TOO_LARGE_DELAY_MS };
          attemptsMax = Infinity;
        }
        mustCopy = true;
        continue;
      }
      if (isFrugal || !isExhausted(error)) throw error;
      if (take.traceparent !== undefined) {
        // The trace is given up first, so that it never costs a job its delay or its excuse.
        take = { id: take.id, revision: take.revision };
        continue;
      }
      if (writes?.isDelayed === true && mayKeep?.() === true) return false;
      isFrugal = true;
    }
  }
}
