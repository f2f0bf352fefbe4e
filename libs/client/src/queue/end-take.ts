import { hasPayloadCopy, JOB_PARTS, type JobKeys } from "@quorate/queue";
import { isExhausted, isRefusal } from "../calls/refusals";
import { compare, operation, type TransactionPlan } from "../kv/transaction";
import type { TransactionResult } from "../values/results";
import { planTakeOutcome, type TakeOutcome, type Take } from "./take-outcome";
import type { QueueContext } from "./queue-context";
import { keysRead } from "./queue-keys";

export interface EndTakeOptions {
  /** Runs a transaction. It may retry, because each of these transactions is idempotent. */
  readonly commit: (plan: TransactionPlan) => Promise<TransactionResult>;
  /**
   * Asked if a quota leaves no space to store the job's retry delay. If it returns true, the worker keeps
   * holding the job. Otherwise the job is requeued without a delay.
   */
  readonly mayKeep?: () => boolean;
}

/**
 * The retry delay for a job that is too large to be moved to the dead jobs. That happens if the size limit of
 * requests was lowered after the job was added.
 */
const TOO_LARGE_DELAY_MS = 3_600_000;

/**
 * Ends a take (one worker's hold on a job) without finishing the job. It reads the job's keys, and moves the
 * job to `ready`, `delayed` or `dead`.
 *
 * @returns False if a quota leaves no space to store the delay, and the caller keeps the job.
 */
export async function endTake(
  outcome: TakeOutcome,
  take: Take,
  { commit, mayKeep }: EndTakeOptions,
  { keys, attemptsMax, wallClock, died }: QueueContext,
): Promise<boolean> {
  const reads = JOB_PARTS.map((part) => operation.get(keys.of(part, take.id)));
  for (let isQuotaFull = false, mustCopyPayload = false; ;) {
    const { results } = await commit({ conditions: [], then: reads, otherwise: [] });
    const jobKeys = Object.fromEntries(
      JOB_PARTS.map((part, index) => [part, keysRead(results[index])[0]]),
    ) as JobKeys;
    const writes = planTakeOutcome(outcome, take, jobKeys, {
      keys,
      attemptsMax,
      now: wallClock(),
      isQuotaFull,
    });
    // A large job is moved to `dead` in two steps, and the first copies its payload there. If the job is not
    // dying now, such a copy is left over from an earlier move that was never completed, and is deleted.
    const hasStaleCopy = hasPayloadCopy(jobKeys) && writes?.deadAfterAttempts === undefined;
    const then = [
      ...(writes?.then ?? []),
      ...(hasStaleCopy ? [operation.delete(keys.of("dead", take.id))] : []),
    ];
    if (then.length === 0) return true;
    const conditions = JOB_PARTS.map((part) =>
      compare.modRevision(keys.of(part, take.id), "=", jobKeys[part]?.modRevision ?? 0),
    );
    let isCopyingPayload = false;
    try {
      if (mustCopyPayload && writes?.deadAfterAttempts !== undefined && !hasPayloadCopy(jobKeys)) {
        isCopyingPayload = true;
        await commit(keys.copy(jobKeys.jobs!, keys.of("dead", take.id)));
        continue;
      }
      if (!(await commit({ conditions, then, otherwise: [] })).succeeded) continue;
      if (writes?.deadAfterAttempts !== undefined) died(take.id, writes.deadAfterAttempts);
      return true;
    } catch (error) {
      const mustShrinkRequest =
        isExhausted(error) || (isRefusal(error, "too-large") && mustCopyPayload && !isCopyingPayload);
      if (
        mustShrinkRequest &&
        writes?.deadAfterAttempts !== undefined &&
        "stack" in outcome &&
        outcome.stack !== undefined
      ) {
        // Drop the stack trace first, so that the dead job keeps its reason.
        outcome = { ...outcome, stack: undefined };
        continue;
      }
      if (isRefusal(error, "too-large") && (!mustCopyPayload || isCopyingPayload)) {
        // The job is dead, and the transaction that would revive it is too large. It stays dead until
        // somebody calls `retry`.
        if (jobKeys.jobs === undefined) return true;
        if (isCopyingPayload) {
          process.emitWarning(
            `${keys.of("jobs", take.id)} can't be given up, because it is larger than --max-request-bytes. It is tried again in an hour. Cancel it, or raise that limit`,
          );
          outcome = { kind: "failed", reason: "", delayMs: TOO_LARGE_DELAY_MS };
          attemptsMax = Infinity;
        }
        mustCopyPayload = true;
        continue;
      }
      if (isQuotaFull || !isExhausted(error)) throw error;
      if (take.traceparent !== undefined) {
        // A quota is full. First retry without the trace context. That may leave enough space for the job's
        // delay, or for the record that this attempt doesn't count.
        take = { id: take.id, revision: take.revision };
        continue;
      }
      if (writes?.isDelayed === true && mayKeep?.() === true) return false;
      isQuotaFull = true;
    }
  }
}
