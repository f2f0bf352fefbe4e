// Returns the jobs of dead workers to their queue.
import { findAbandonedJobs, type Found, type Read, type StoredKey } from "@quorate/queue";
import type { TransactionPlan } from "../kv/transaction";
import { commitPlan } from "../recipes/retrying-store";
import type { OperationResult, TransactionResult } from "../values/results";
import { endTake } from "./end-take";
import { readReadyKeyBeforeTake, asTraceparent } from "./job-trace";
import type { QueueContext } from "./queue-context";
import { rangeCount, toReadResult, rangeOperation } from "./queue-keys";

/** Returns how many jobs are neither ready nor taken, given the counts of `jobs`, `ready` and `taken`. */
export function countAbandoned([jobs, ready, taken]: readonly OperationResult[]): number {
  return rangeCount(jobs) - rangeCount(ready) - rangeCount(taken);
}

/**
 * Makes the jobs of dead workers ready again, or moves them to the dead jobs if that was their last attempt.
 *
 * @param hasNested See `QueueLayout.nested`.
 */
export async function requeueAbandonedJobs(
  hasNested: boolean,
  context: QueueContext,
  signal: AbortSignal,
): Promise<void> {
  const { client, keys } = context;
  const run = (plan: TransactionPlan): Promise<TransactionResult> => commitPlan(client, plan, { signal });

  async function read(reads: readonly Read[]): Promise<Found[]> {
    const then = reads.map((range) => rangeOperation(range));
    return (await run({ conditions: [], then, otherwise: [] })).results.map(toReadResult);
  }

  async function requeueJob(job: StoredKey): Promise<void> {
    const take = { id: keys.idOf("jobs", job)!, revision: job.modRevision };
    const traceparent = asTraceparent((await readReadyKeyBeforeTake(take, keys, run))?.text);
    await endTake({ kind: "crashed" }, { ...take, traceparent }, { commit: run }, context);
  }

  for await (const jobs of findAbandonedJobs({ hasNested }, keys, read))
    await Promise.all(jobs.map(requeueJob));
}
