// Reads the dead jobs of a queue in pages, and retries or deletes all of them.
import { hasHadNoEffect, isBusy } from "../calls/refusals";
import type { CallOptions } from "../calls/pending-call";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import { rangePages, type RangeCall } from "../kv/range-pages";
import { WRITES_MAX } from "../transact/transaction-scope";
import { between } from "../values/key-range";
import type { QueueContext } from "./queue-context";
import type { QueueKeys } from "./queue-keys";
import type { DeadChange, DeadKeys, StoredJobs } from "./stored-jobs";

export interface AllDeadOptions {
  /** The timeout of each request, in milliseconds. */
  readonly timeoutMs: number;
  /**
   * Stops the operation. No further batch starts, and the call returns when the running batches have been
   * reported to `onChanged`.
   */
  readonly signal?: AbortSignal;
  /** Called with the number of jobs that each batch has changed. */
  readonly onChanged: (jobCount: number) => void;
}

/**
 * The maximum number of jobs in one transaction. A job with a caller-chosen id needs up to five writes, and
 * as many conditions.
 */
const BATCH_JOBS_MAX = Math.floor(WRITES_MAX / 5);
const BATCH_BYTES_MAX = 256 * 1024;
/** How long a request is retried while a rate limit rejects it. */
const RETRY_WHILE_BUSY_MS = 30_000;

/**
 * Reads the dead jobs and their causes of failure in pages. All pages are read at the revision of the first
 * page.
 */
export async function* readDeadJobPages(
  keys: QueueKeys,
  options: CallOptions & { readonly keysOnly?: boolean },
  readRange: RangeCall,
): AsyncGenerator<{ readonly jobs: readonly DeadKeys[]; readonly revision: number }, undefined> {
  for await (const { keyValues, revision } of rangePages(keys.all("dead"), options, readRange)) {
    const ids = keyValues.map((stored) => keys.idOf("dead", stored)!);
    if (ids.length === 0) return;
    const causesRange = between(keys.of("causes", ids[0]), keys.of("causes", `${ids.at(-1)}\0`));
    const causesResult = await readRange(causesRange, { ...options, revision });
    const causes = new Map(causesResult.keyValues.map((cause) => [keys.idOf("causes", cause), cause]));
    yield {
      jobs: ids.map((id, index) => ({ id, dead: keyValues[index]!, causes: causes.get(id) })),
      revision,
    };
  }
}

/**
 * Retries or deletes the jobs that are dead now, many in each transaction. A job that dies meanwhile is left
 * alone, so that no job is retried forever.
 */
export async function changeAllDead(
  change: DeadChange,
  { timeoutMs, signal, onChanged }: AllDeadOptions,
  storedJobs: StoredJobs,
  { client, clock, keys }: QueueContext,
): Promise<void> {
  const isStopped = (): boolean => signal?.aborted === true;
  const retryWhileBusy = <T>(step: () => Promise<T>): Promise<T> =>
    retryWithBackoff(step, {
      clock,
      retryForMs: RETRY_WHILE_BUSY_MS,
      shouldRetry: (error) => isBusy(error) && !isStopped(),
    });
  const changeBatch = async (jobs: readonly DeadKeys[]): Promise<void> => {
    try {
      await retryWhileBusy(() => storedJobs.changeDead(change, jobs, timeoutMs));
      return onChanged(jobs.length);
    } catch (error) {
      if (!hasHadNoEffect(error)) throw error;
    }
    // One of the jobs has changed, or the batch was too large for the cluster. Fall back to one job at a
    // time.
    for (const { id } of jobs)
      if (!isStopped() && (await retryWhileBusy(() => storedJobs.jobs({ timeoutMs })[change](id))))
        onChanged(1);
  };
  // Read each page at the current revision, because a compaction may come before the last page.
  const readRange: RangeCall = (keyRange, options) =>
    retryWhileBusy(() => client.range(keyRange, { ...options, revision: 0 }));
  const pages = readDeadJobPages(keys, { timeoutMs, keysOnly: change === "deleteDead" }, readRange);
  for await (const { jobs, revision } of pages) {
    if (isStopped()) return;
    const deadAtStart = jobs.filter(({ dead }) => dead.modRevision <= revision);
    const outcomes = await Promise.allSettled(splitIntoBatches(deadAtStart).map(changeBatch));
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }
}

function splitIntoBatches(jobs: readonly DeadKeys[]): DeadKeys[][] {
  const batches: DeadKeys[][] = [];
  let batchBytes = Infinity;
  for (const job of jobs) {
    batchBytes += job.dead.value.length;
    if (batchBytes > BATCH_BYTES_MAX || batches.at(-1)!.length === BATCH_JOBS_MAX) {
      batches.push([]);
      batchBytes = job.dead.value.length;
    }
    batches.at(-1)!.push(job);
  }
  return batches;
}
