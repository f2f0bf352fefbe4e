/**
 * Takes one job. Each take is a transaction of its own, because its revision is the job's fencing token.
 *
 * A take needs no marker. It compares the revision of the job's key in `ready`, and nothing brings that revision back. So if its answer is
 * lost, the worker writes that key again, after which the take can't happen any more. Then it looks whether its own lease has got the job.
 * The take itself must never be sent twice, because the second one would get the next candidate. NATS delivers a message at most once.
 */
import { hasHadNoEffect, isBusy, isExhausted, isOversized } from "../calls/refusals";
import { isTemporary, repeat } from "../calls/repeat";
import type { QuorateError } from "../errors";
import { compare, operation, type Operation } from "../kv/transaction";
import { step } from "../policy/retries";
import { commit } from "../recipes/repeating-store";
import { KeyValue } from "../values/key-value";
import type { OperationResult } from "../values/results";
import { Job, type TakenKeys } from "./job";
import type { QueueContext } from "./queue-context";
import { keysRead, type ReadyJob } from "./queue-keys";
import type { Candidates, TakeOutcome } from "./take-planner";
import type { WorkerLease } from "./worker-lease";

export interface Taken extends TakeOutcome {
  readonly job?: Job;
  /** The candidates that are not ready any more, as they were read. */
  readonly gone: readonly ReadyJob[];
  /** True if its answer was lost. The candidates that are still ready have new revisions then. */
  readonly wasLost?: true;
  /** Why the take has failed. */
  readonly error?: unknown;
}

/** Runs operations until the cluster answers. */
type Run = (...operations: Operation[]) => Promise<{ revision: number; results: readonly OperationResult[] }>;

/**
 * Takes the first of the candidates that is still ready, or no job. The call waits for the outcome also after the lease has ended, because only a
 * take that is known can be excused.
 */
export async function takeJob(
  candidates: Candidates<ReadyJob>,
  lease: WorkerLease,
  context: QueueContext,
): Promise<Taken> {
  const { client, keys, looseEnds } = context;
  try {
    const plan = keys.take(candidates, lease.id);
    const answer = await commit(client, plan, { ...step(), signal: looseEnds.closed });
    let [result, at]: [Pick<typeof answer, "succeeded" | "results"> | undefined, number] = [answer, 0];
    for (; result?.succeeded === false; at += 1) result = result.results.find((next) => next.kind === "txn");
    const outcome = { gone: candidates.slice(0, at + 1), hasMetRival: at > 0 };
    if (result === undefined) return outcome;
    return {
      ...outcome,
      job: new Job(takenIn(result.results, answer.revision, candidates[at]!), lease, context),
    };
  } catch (error) {
    if (hasHadNoEffect(error)) return afterRefusal(error as QuorateError, candidates, lease, context);
  }
  try {
    const found = await findTake(candidates, lease, context);
    return { gone: candidates, wasLost: true, ...(found && { job: new Job(found, lease, context) }) };
  } catch (error) {
    lease.end(error); // it may hold a job that nobody knows of
    return { gone: candidates, wasLost: true };
  }
}

/** Reads the results of `QueueKeys.take`. */
function takenIn(results: readonly OperationResult[], revision: number, { mark }: ReadyJob): TakenKeys {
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

async function afterRefusal(
  error: QuorateError,
  candidates: Candidates<ReadyJob>,
  lease: WorkerLease,
  context: QueueContext,
): Promise<Taken> {
  const { client, keys, looseEnds } = context;
  if (error.code === "NOT_FOUND") lease.end(error);
  if (lease.over.aborted) return { gone: [] };
  if (isOversized(error) && candidates.length > 1)
    return { ...(await takeJob([candidates[0]], lease, context)), wasTooLarge: true };
  if (isTemporary(error) || isExhausted(error)) return { gone: [], error };
  // Somebody may have deleted a payload, and left the rest of its job.
  const then = candidates.map(({ id }) => {
    const conditions = [compare.missing(keys.of("jobs", id))];
    return operation.txn({ conditions, then: [operation.delete(keys.of("ready", id))], otherwise: [] });
  });
  const options = { signal: looseEnds.closed };
  const answer = await commit(client, { conditions: [], then, otherwise: [] }, options).catch(
    () => undefined,
  );
  const gone = candidates.filter((_, at) => hasSucceeded(answer?.results[at]));
  return gone.length > 0 ? { gone } : { gone, error };
}

/** Finds the job that a take has got whose answer was lost. It reads only that job's payload. */
async function findTake(
  candidates: readonly ReadyJob[],
  lease: WorkerLease,
  { closingClient, keys, clock, looseEnds }: QueueContext,
): Promise<TakenKeys | undefined> {
  const signal = looseEnds.closed;
  const run: Run = (...then) =>
    repeat(
      (attempts) =>
        commit(closingClient, { conditions: [], then, otherwise: [] }, { ...step(attempts), signal }),
      { clock, signal, after: (error) => isTemporary(error) || isBusy(error) },
    );
  const { results, revision: now } = await run(
    ...candidates.map((job) => {
      const then = [operation.put(keys.of("ready", job.id), "", { ignoreValue: true })];
      const otherwise = [operation.get(keys.of("taken", job.id))];
      return operation.txn({ conditions: [keys.isReady(job)], then, otherwise });
    }),
  );
  // The end of the lease has deleted its keys in `taken`, so they are read at the revision of the take.
  const isOver = !lease.isAlive;
  const takeOf = async (job: ReadyJob, at: number): Promise<TakenKeys | undefined> => {
    let [taken] = keysRead(results[at]);
    let revision = 0;
    const read = (part: "jobs" | "taken" | "excused"): Operation =>
      operation.get(keys.of(part, job.id), { revision });
    if (isOver && !hasSucceeded(results[at])) {
      revision = await endOfReady(keys.of("ready", job.id), job.revision, now, run);
      [taken] = keysRead((await run(read("taken"))).results[0]);
    }
    if (taken?.lease !== lease.id) return undefined;
    const [stored, excused] = (await run(read("jobs"), read("excused"))).results.map(
      (one) => keysRead(one)[0],
    );
    return stored?.modRevision === taken.modRevision ? { job: stored, excused, mark: job.mark } : undefined;
  };
  return (await Promise.all(candidates.map(takeOf))).find((found) => found !== undefined);
}

/** Returns the first revision up to `now` at which a key that was written at `written` had changed, and that isn't compacted. */
async function endOfReady(key: string, written: number, now: number, run: Run): Promise<number> {
  let [before, after] = [written, now];
  while (after - before > 1) {
    const revision = Math.floor((before + after) / 2);
    const hasChanged = await run(operation.get(key, { revision })).then(
      ({ results }) => keysRead(results[0])[0]?.modRevision !== written,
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
