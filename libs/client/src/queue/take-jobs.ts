import { hasHadNoEffect, isOversized } from "../calls/refusals";
import { isTemporary } from "../calls/repeat";
import { QuorateError } from "../errors";
import { operation } from "../kv/transaction";
import { RepeatingStore } from "../recipes/repeating-store";
import { commitWithKnownOutcome } from "../transact/commit-with-known-outcome";
import { KeyValue } from "../values/key-value";
import type { OperationResult } from "../values/results";
import { Job, type TakenKeys } from "./job";
import { readyBefore } from "./job-trace";
import type { QueueContext } from "./queue-context";
import { keysRead } from "./queue-keys";
import type { Candidates, TakeOutcome } from "./take-planner";
import type { WorkerLease } from "./worker-lease";

export interface Taken extends TakeOutcome {
  readonly jobs: readonly Job[];
  /** Why takes have failed. */
  readonly errors: readonly unknown[];
}

const NOTHING: Taken = { jobs: [], errors: [], hasMetRival: false, wasTooLarge: false };

/**
 * Makes several takes in one transaction. Each gets the first of its candidates that is still ready, or no job. The call waits for the outcome
 * also after the lease has ended, because only a take that is known can be excused.
 */
export async function takeJobs(
  takes: readonly Candidates[],
  lease: WorkerLease,
  context: QueueContext,
): Promise<Taken> {
  using _use = lease.use();
  // The marker guards only the branch `then`, and the other candidates are taken in `otherwise`. So each take is nested.
  const then = takes.map((ids) => operation.txn(context.keys.take(ids, lease.id)));
  const options = { signal: context.looseEnds.closed, decideMs: Infinity };
  let isApplied = false;
  try {
    const decision = await commitWithKnownOutcome({ conditions: [], then, otherwise: [] }, options, context);
    if (decision.kind === "never") return NOTHING;
    isApplied = true;
    if (decision.kind === "applied") return await findTaken(decision.header.revision, takes, lease, context);
    const { results, revision } = decision.result;
    const found = results.flatMap((result) => takenIn(result, revision) ?? []);
    const hasMetRival = results.some((result) => result.kind === "txn" && !result.succeeded);
    return { ...NOTHING, jobs: found.map((keys) => new Job(keys, lease, context)), hasMetRival };
  } catch (error) {
    // The lease is gone, or it may hold a job that nobody knows of.
    if (isApplied || !hasHadNoEffect(error) || (error as QuorateError).code === "NOT_FOUND") lease.end(error);
    if (lease.over.aborted) return NOTHING;
    const smaller = isTemporary(error) ? [] : smallerTakes(takes, isOversized(error));
    if (smaller.length === 0) return { ...NOTHING, errors: [error] };
    const alone = await Promise.all(smaller.map((ids) => takeJobs([ids], lease, context)));
    return {
      jobs: alone.flatMap(({ jobs }) => jobs),
      errors: alone.flatMap(({ errors }) => errors),
      hasMetRival: alone.some(({ hasMetRival }) => hasMetRival),
      wasTooLarge: isOversized(error),
    };
  }
}

/** Returns the takes to try one by one after a refusal. A quota may have room for some, and a limit for one without further candidates. */
function smallerTakes(takes: readonly Candidates[], wasTooLarge: boolean): readonly Candidates[] {
  if (takes.length > 1) return takes;
  const [id, ...further] = takes[0]!;
  return wasTooLarge && further.length > 0 ? [[id]] : [];
}

/** The jobs that are found exist before a failure ends the lease, so that they can excuse their takes. */
async function findTaken(
  revision: number,
  takes: readonly Candidates[],
  lease: WorkerLease,
  context: QueueContext,
): Promise<Taken> {
  const outcomes = await Promise.allSettled(takes.map((ids) => takenAt(revision, ids, context)));
  const found = outcomes.flatMap((outcome) => (outcome.status === "fulfilled" ? (outcome.value ?? []) : []));
  const jobs = found.map((keys) => new Job(keys, lease, context));
  for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  return { ...NOTHING, jobs };
}

/** Reads the answer to `QueueKeys.take`. */
function takenIn(result: OperationResult | undefined, revision: number): TakenKeys | undefined {
  if (result?.kind !== "txn") return undefined;
  const [ready, job, , excused, name] = result.results;
  if (!result.succeeded) return takenIn(result.results[1], revision);
  if (ready?.kind !== "delete" || job?.kind !== "put") return undefined;
  const { key, value, createRevision, version } = job.previous!;
  return {
    job: new KeyValue({ key, value, createRevision, modRevision: revision, version: version + 1, lease: 0n }),
    excused: keysRead(excused)[0],
    name: keysRead(name)[0],
    mark: ready.previous[0]?.text ?? "",
  };
}

/** Finds the job that a take has got whose answer was lost. */
async function takenAt(
  revision: number,
  ids: readonly string[],
  context: QueueContext,
): Promise<TakenKeys | undefined> {
  const { keys, looseEnds } = context;
  const store = new RepeatingStore(looseEnds.closed, context);
  const readAt = async (at: number): Promise<TakenKeys | undefined> => {
    const then = ids.flatMap((id) => [
      operation.get(keys.of("jobs", id), {
        revision: at,
        minModRevision: revision,
        maxModRevision: revision,
      }),
      operation.get(keys.of("excused", id), { revision: at }),
    ]);
    const found = (await store.read({ conditions: [], then, otherwise: [] })).results.map(
      (each) => keysRead(each)[0],
    );
    const jobAt = found.findIndex((key, place) => place % 2 === 0 && key !== undefined);
    if (jobAt < 0) return undefined;
    const ready = await readyBefore({ id: ids[jobAt / 2]!, revision }, keys, (plan) => store.read(plan));
    return { job: found[jobAt]!, excused: found[jobAt + 1], mark: ready?.text ?? "" };
  };
  // Another worker may have taken the job since, so the past is read unless it is compacted.
  return readAt(revision).catch((error: unknown) => {
    if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") return readAt(0);
    throw error;
  });
}
