// Finds the jobs whose workers have died, and puts them back into their queue.
import { findAbandonedJobs, type Found, type Read, type StoredKey } from "@quorate/queue";
import type { TransactionPlan } from "../kv/transaction";
import { commitPlan } from "../recipes/retrying-store";
import type { OperationResult, TransactionResult } from "../values/results";
import { endTake } from "./end-take";
import { readReadyKeyBeforeTake, asTraceparent } from "./job-trace";
import type { QueueContext } from "./queue-context";
import { rangeCount, toReadResult, rangeOperation } from "./queue-keys";

/**
 * Returns how many jobs are neither ready nor taken by a worker. The arguments are the results of counting
 * the queue's keys under `jobs/`, `ready/` and `taken/`.
 */
export function countAbandoned([jobs, ready, taken]: readonly OperationResult[]): number {
  return rangeCount(jobs) - rangeCount(ready) - rangeCount(taken);
}

/**
 * Makes the jobs of dead workers ready again, or moves them to the dead jobs if that was their last attempt.
 *
 * @param hasNestedQueue Whether keys of another queue lie among this queue's keys. See `QueueLayout.nested`.
 */
export async function requeueAbandonedJobs(
  hasNestedQueue: boolean,
  context: QueueContext,
  signal: AbortSignal,
): Promise<void> {
  const { client, keys } = context;
  const commit = (plan: TransactionPlan): Promise<TransactionResult> => commitPlan(client, plan, { signal });

  async function read(reads: readonly Read[]): Promise<Found[]> {
    const then = reads.map((range) => rangeOperation(range));
    return (await commit({ conditions: [], then, otherwise: [] })).results.map(toReadResult);
  }

  async function requeueJob(job: StoredKey): Promise<void> {
    const abandonedTake = { id: keys.idOf("jobs", job)!, revision: job.modRevision };
    const traceparent = asTraceparent((await readReadyKeyBeforeTake(abandonedTake, keys, commit))?.text);
    await endTake({ kind: "crashed" }, { ...abandonedTake, traceparent }, { commit }, context);
  }

  for await (const jobs of findAbandonedJobs({ hasNested: hasNestedQueue }, keys, read))
    await Promise.all(jobs.map(requeueJob));
}
