/**
 * Takes one job. Each take is a transaction of its own, because its revision is the job's fencing token.
 *
 * A take needs no commit marker. It compares the revision of the job's key in `ready`, and that revision
 * never comes back. So if its response is lost, the worker rewrites that key, which fences the take. Then it
 * checks whether its own lease has got the job.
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
  readonly isPaused?: true;
  /** Why the take has failed. */
  readonly error?: unknown;
}

/** Runs operations as one transaction, and retries until the cluster responds. */
type RunOperations = (
  ...operations: Operation[]
) => Promise<{ revision: number; results: readonly OperationResult[] }>;

/**
 * Takes a job if it is still ready. The call waits for the outcome even after the lease has ended, because
 * the worker can only give the attempt back if it knows of the take.
 */
export async function takeJob(
  ready: ReadyJob,
  lease: WorkerLease,
  context: QueueContext,
): Promise<TakeResult> {
  const { client, keys, looseEnds } = context;
  try {
    const response = await commitPlan(client, keys.take(ready, lease.id), {
      ...stepOptions(),
      signal: looseEnds.closed,
    });
    if (!response.succeeded)
      return rangeCount(response.results[0]) > 0
        ? { isNoLongerReady: false, isPaused: true }
        : { isNoLongerReady: true };
    return {
      isNoLongerReady: true,
      job: new Job(parseTakeResults(response.results, response.revision, ready), lease, context),
    };
  } catch (error) {
    if (hasHadNoEffect(error)) return handleRejectedTake(error as QuorateError, ready, lease, context);
  }
  try {
    const takenKeys = await findTake(ready, lease, context);
    return {
      isNoLongerReady: true,
      wasResponseLost: true,
      ...(takenKeys && { job: new Job(takenKeys, lease, context) }),
    };
  } catch (error) {
    lease.end(error); // it may hold a job that nobody knows of
    return { isNoLongerReady: true, wasResponseLost: true };
  }
}

/** Reads the results of `QueueKeys.take`. */
function parseTakeResults(
  results: readonly OperationResult[],
  revision: number,
  { mark }: ReadyJob,
): TakenKeys {
  const [, job, , excused, name] = results;
  const { key, value, createRevision, version } = (job as Extract<OperationResult, { kind: "put" }>)
    .previous!;
  return {
    job: new KeyValue({ key, value, createRevision, modRevision: revision, version: version + 1, lease: 0n }),
    excused: keysRead(excused)[0],
    name: keysRead(name)[0],
    mark,
  };
}

async function handleRejectedTake(
  error: QuorateError,
  { id }: ReadyJob,
  lease: WorkerLease,
  { client, keys, looseEnds }: QueueContext,
): Promise<TakeResult> {
  if (error.code === "NOT_FOUND") lease.end(error);
  if (lease.over.aborted) return { isNoLongerReady: false };
  if (isTemporary(error) || isExhausted(error)) return { isNoLongerReady: false, error };
  // Somebody may have deleted the payload, and left the rest of the job.
  const conditions = [compare.missing(keys.of("jobs", id))];
  const plan = { conditions, then: [operation.delete(keys.of("ready", id))], otherwise: [] };
  const response = await commitPlan(client, plan, { signal: looseEnds.closed }).catch(() => undefined);
  return response?.succeeded === true ? { isNoLongerReady: true } : { isNoLongerReady: false, error };
}

/** Finds out whether a take whose response was lost has got its job. */
async function findTake(
  job: ReadyJob,
  lease: WorkerLease,
  { closingClient, keys, clock, looseEnds }: QueueContext,
): Promise<TakenKeys | undefined> {
  const signal = looseEnds.closed;
  const run: RunOperations = (...then) =>
    retryWithBackoff(
      (attempts) =>
        commitPlan(
          closingClient,
          { conditions: [], then, otherwise: [] },
          { ...stepOptions(attempts), signal },
        ),
      { clock, signal, shouldRetry: (error) => isTemporary(error) || isBusy(error) },
    );
  const ready = keys.of("ready", job.id);
  const then = [operation.put(ready, "", { ignoreValue: true })];
  const otherwise = [operation.get(keys.of("taken", job.id))];
  const { results, revision: now } = await run(
    operation.txn({ conditions: [keys.isReady(job)], then, otherwise }),
  );
  let [taken] = keysRead(results[0]);
  let revision = 0;
  const read = (part: "jobs" | "taken" | "excused"): Operation =>
    operation.get(keys.of(part, job.id), { revision });
  // The end of the lease has deleted its keys in `taken`, so they are read at the revision of the take.
  if (!lease.isAlive && !hasSucceeded(results[0])) {
    revision = await findFirstChange(ready, job.revision, now, run);
    [taken] = keysRead((await run(read("taken"))).results[0]);
  }
  if (taken?.lease !== lease.id) return undefined;
  const [stored, excused] = (await run(read("jobs"), read("excused"))).results.map(
    (result) => keysRead(result)[0],
  );
  return stored?.modRevision === taken.modRevision ? { job: stored, excused, mark: job.mark } : undefined;
}

/**
 * Finds by binary search the first uncompacted revision up to `now` at which the key no longer had the
 * revision `writtenAt`.
 */
async function findFirstChange(
  key: string,
  writtenAt: number,
  now: number,
  run: RunOperations,
): Promise<number> {
  let before = writtenAt;
  let after = now;
  while (after - before > 1) {
    const revision = Math.floor((before + after) / 2);
    const hasChanged = await run(operation.get(key, { revision })).then(
      ({ results }) => keysRead(results[0])[0]?.modRevision !== writtenAt,
      () => false,
    );
    if (hasChanged) after = revision;
    else before = revision;
  }
  return after;
}

function hasSucceeded(result: OperationResult | undefined): boolean {
  return result?.kind === "txn" && result.succeeded;
}
