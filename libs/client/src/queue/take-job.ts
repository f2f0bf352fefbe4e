/**
 * Takes one job. Each take is a transaction of its own, because its revision is the job's fencing token.
 *
 * If the response to a take is lost, the worker must find out whether it holds the job. A take succeeds only
 * while the job's key in `ready` has the revision that the worker has read. So the worker rewrites that key,
 * which stops a delayed take from succeeding later. Then it checks whether the job's key in `taken` has the
 * worker's lease. Unlike other transactions, a take therefore needs no commit marker (a key that records its
 * commit).
 */
import { hasHadNoEffect, isBusy, isExhausted } from "../calls/refusals";
import { isTemporary, retryWithBackoff } from "../calls/retry-with-backoff";
import type { QuorateError } from "../errors";
import { compare, operation, type Operation } from "../kv/transaction";
import { stepOptions } from "../policy/retries";
import { commitPlan } from "../recipes/retrying-store";
import { KeyValue } from "../values/key-value";
import type { OperationResult } from "../values/results";
import { Job, type TakenKeys } from "./job";
import type { QueueContext } from "./queue-context";
import { rangeCount, keysRead, type ReadyJob } from "./queue-keys";
import type { WorkerLease } from "./worker-lease";

export interface TakeResult {
  readonly job?: Job;
  /** True if the job's key in `ready` no longer has the revision that was read. */
  readonly isNoLongerReady: boolean;
  /** True if the take's response was lost. If the job is still ready, it then has a new revision. */
  readonly wasResponseLost?: true;
  /** True if no job was taken because the queue is paused. */
  readonly isPaused?: true;
  /** The error with which taking the job has failed. */
  readonly error?: unknown;
}

/** Runs operations as one transaction, and retries until the cluster responds. */
type CommitOperations = (
  ...operations: Operation[]
) => Promise<{ revision: number; results: readonly OperationResult[] }>;

/**
 * Takes a job if it is still ready. The call waits for the outcome even after the worker's lease has ended. A
 * take uses up one of the job's attempts, and the worker can give that attempt back only if it knows that the
 * take succeeded.
 */
export async function takeJob(
  readyJob: ReadyJob,
  lease: WorkerLease,
  context: QueueContext,
): Promise<TakeResult> {
  const { client, keys, looseEnds: pendingOperations } = context;
  try {
    const response = await commitPlan(client, keys.take(readyJob, lease.id), {
      ...stepOptions(),
      signal: pendingOperations.closed,
    });
    if (!response.succeeded)
      return rangeCount(response.results[0]) > 0
        ? { isNoLongerReady: false, isPaused: true }
        : { isNoLongerReady: true };
    return {
      isNoLongerReady: true,
      job: new Job(parseTakeResults(response.results, response.revision, readyJob), lease, context),
    };
  } catch (error) {
    if (hasHadNoEffect(error)) return handleRejectedTake(error as QuorateError, readyJob, lease, context);
  }
  try {
    const takenKeys = await resolveLostTake(readyJob, lease, context);
    return {
      isNoLongerReady: true,
      wasResponseLost: true,
      ...(takenKeys && { job: new Job(takenKeys, lease, context) }),
    };
  } catch (error) {
    lease.end(error); // the lease may hold the job without this worker knowing
    return { isNoLongerReady: true, wasResponseLost: true };
  }
}

/** Extracts the job's keys from the results of the transaction that `QueueKeys.take` builds. */
function parseTakeResults(
  results: readonly OperationResult[],
  revision: number,
  { mark: readyValue }: ReadyJob,
): TakenKeys {
  const [, jobResult, , excusedResult, nameResult] = results;
  const { key, value, createRevision, version } = (jobResult as Extract<OperationResult, { kind: "put" }>)
    .previous!;
  return {
    job: new KeyValue({ key, value, createRevision, modRevision: revision, version: version + 1, lease: 0n }),
    excused: keysRead(excusedResult)[0],
    name: keysRead(nameResult)[0],
    mark: readyValue,
  };
}

async function handleRejectedTake(
  error: QuorateError,
  { id }: ReadyJob,
  lease: WorkerLease,
  { client, keys, looseEnds: pendingOperations }: QueueContext,
): Promise<TakeResult> {
  if (error.code === "NOT_FOUND") lease.end(error);
  if (lease.over.aborted) return { isNoLongerReady: false };
  if (isTemporary(error) || isExhausted(error)) return { isNoLongerReady: false, error };
  // Somebody may have deleted the job's payload and left its other keys. If so, delete the key in `ready`
  // too.
  const conditions = [compare.missing(keys.of("jobs", id))];
  const plan = { conditions, then: [operation.delete(keys.of("ready", id))], otherwise: [] };
  const response = await commitPlan(client, plan, { signal: pendingOperations.closed }).catch(
    () => undefined,
  );
  return response?.succeeded === true ? { isNoLongerReady: true } : { isNoLongerReady: false, error };
}

/** Finds out whether this worker has taken the job, after the response to the taking transaction was lost. */
async function resolveLostTake(
  job: ReadyJob,
  lease: WorkerLease,
  { closingClient, keys, clock, looseEnds: pendingOperations }: QueueContext,
): Promise<TakenKeys | undefined> {
  const signal = pendingOperations.closed;
  const commit: CommitOperations = (...then) =>
    retryWithBackoff(
      (attempts) =>
        commitPlan(
          closingClient,
          { conditions: [], then, otherwise: [] },
          { ...stepOptions(attempts), signal },
        ),
      { clock, signal, shouldRetry: (error) => isTemporary(error) || isBusy(error) },
    );
  const readyKey = keys.of("ready", job.id);
  const then = [operation.put(readyKey, "", { ignoreValue: true })];
  const otherwise = [operation.get(keys.of("taken", job.id))];
  const { results, revision: currentRevision } = await commit(
    operation.txn({ conditions: [keys.isReady(job)], then, otherwise }),
  );
  let [taken] = keysRead(results[0]);
  let readRevision = 0;
  const readPart = (part: "jobs" | "taken" | "excused"): Operation =>
    operation.get(keys.of(part, job.id), { revision: readRevision });
  // When the lease ended, its keys in `taken` were deleted. So read them at the revision at which the job was
  // taken.
  if (!lease.isAlive && !hasSucceeded(results[0])) {
    readRevision = await findFirstChange(readyKey, job.revision, currentRevision, commit);
    [taken] = keysRead((await commit(readPart("taken"))).results[0]);
  }
  if (taken?.lease !== lease.id) return undefined;
  const [stored, excused] = (await commit(readPart("jobs"), readPart("excused"))).results.map(
    (result) => keysRead(result)[0],
  );
  return stored?.modRevision === taken.modRevision ? { job: stored, excused, mark: job.mark } : undefined;
}

/**
 * Finds the revision at which a key was first changed or deleted after `writtenRevision`, by binary search up
 * to `currentRevision`. If that revision has been compacted, returns the first revision that can still be
 * read.
 */
async function findFirstChange(
  key: string,
  writtenRevision: number,
  currentRevision: number,
  commit: CommitOperations,
): Promise<number> {
  let lastUnchangedRevision = writtenRevision;
  let firstChangedRevision = currentRevision;
  while (firstChangedRevision - lastUnchangedRevision > 1) {
    const revision = Math.floor((lastUnchangedRevision + firstChangedRevision) / 2);
    const hasChanged = await commit(operation.get(key, { revision })).then(
      ({ results }) => keysRead(results[0])[0]?.modRevision !== writtenRevision,
      () => false,
    );
    if (hasChanged) firstChangedRevision = revision;
    else lastUnchangedRevision = revision;
  }
  return firstChangedRevision;
}

function hasSucceeded(result: OperationResult | undefined): boolean {
  return result?.kind === "txn" && result.succeeded;
}
