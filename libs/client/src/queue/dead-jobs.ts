// Reads the dead jobs of a queue in pages, and retries or deletes all of them.
import { hasHadNoEffect, isBusy } from "../calls/refusals";
import type { CallOptions } from "../calls/pending-call";
import { repeat } from "../calls/repeat";
import { rangePages, type RangeCall } from "../kv/range-pages";
import { WRITES_MAX } from "../transact/transaction-scope";
import { between } from "../values/key-range";
import type { QueueContext } from "./queue-context";
import type { QueueKeys } from "./queue-keys";
import type { DeadChange, DeadKeys, StoredJobs } from "./stored-jobs";

export interface AllDeadOptions {
  /** For each step. */
  readonly timeoutMs: number;
  /** Lets no further step begin. The call then returns when the running ones are counted. */
  readonly signal?: AbortSignal;
  /** Gets the number of jobs that a step has changed. */
  readonly onChanged: (jobs: number) => void;
}

/** A job with a chosen id needs up to five writes, and as many conditions. */
const BATCH_JOBS = Math.floor(WRITES_MAX / 5);
const BATCH_BYTES = 256 * 1024;
/** How long a step waits for a rate limit. */
const BUSY_MS = 30_000;

/** @returns Pages with the revision of the first one. */
export async function* deadPages(
  keys: QueueKeys,
  options: CallOptions & { readonly keysOnly?: boolean },
  range: RangeCall,
): AsyncGenerator<{ readonly jobs: readonly DeadKeys[]; readonly revision: number }, undefined> {
  for await (const { keyValues, revision } of rangePages(keys.all("dead"), options, range)) {
    const ids = keyValues.map((stored) => keys.idOf("dead", stored)!);
    if (ids.length === 0) return;
    const ofPage = between(keys.of("causes", ids[0]), keys.of("causes", `${ids.at(-1)}\0`));
    const found = await range(ofPage, { ...options, revision });
    const causes = new Map(found.keyValues.map((cause) => [keys.idOf("causes", cause), cause]));
    yield { jobs: ids.map((id, at) => ({ id, dead: keyValues[at]!, causes: causes.get(id) })), revision };
  }
}

/** Changes the jobs that are dead now, many in each transaction. A job that dies meanwhile stays, so that none is retried for ever. */
export async function changeAllDead(
  change: DeadChange,
  { timeoutMs, signal, onChanged }: AllDeadOptions,
  stored: StoredJobs,
  { client, clock, keys }: QueueContext,
): Promise<void> {
  const isStopped = (): boolean => signal?.aborted === true;
  const patiently = <T>(step: () => Promise<T>): Promise<T> =>
    repeat(step, { clock, forMs: BUSY_MS, after: (error) => isBusy(error) && !isStopped() });
  const changeBatch = async (jobs: readonly DeadKeys[]): Promise<void> => {
    try {
      await patiently(() => stored.changeDead(change, jobs, timeoutMs));
      return onChanged(jobs.length);
    } catch (error) {
      if (!hasHadNoEffect(error)) throw error;
    }
    // One of the jobs has changed, or the cluster has refused so much at once.
    for (const { id } of jobs)
      if (!isStopped() && (await patiently(() => stored.jobs({ timeoutMs })[change](id)))) onChanged(1);
  };
  // Each page shows the current keys, because a compaction may come before the last one.
  const range: RangeCall = (part, options) =>
    patiently(() => client.range(part, { ...options, revision: 0 }));
  const pages = deadPages(keys, { timeoutMs, keysOnly: change === "deleteDead" }, range);
  for await (const { jobs, revision } of pages) {
    if (isStopped()) return;
    const old = jobs.filter(({ dead }) => dead.modRevision <= revision);
    const outcomes = await Promise.allSettled(batchesOf(old).map(changeBatch));
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }
}

function batchesOf(jobs: readonly DeadKeys[]): DeadKeys[][] {
  const batches: DeadKeys[][] = [];
  let bytes = Infinity;
  for (const job of jobs) {
    bytes += job.dead.value.length;
    if (bytes > BATCH_BYTES || batches.at(-1)!.length === BATCH_JOBS) {
      batches.push([]);
      bytes = job.dead.value.length;
    }
    batches.at(-1)!.push(job);
  }
  return batches;
}
