import { QuorateError } from "../errors";
import { operation } from "../kv/transaction";
import { RepeatingStore } from "../recipes/repeating-store";
import { commitWithKnownOutcome } from "../transact/commit-with-known-outcome";
import type { KeyValue } from "../values/key-value";
import { Job } from "./job";
import { readyBefore } from "./job-trace";
import type { QueueContext } from "./queue-context";
import { keysRead } from "./queue-keys";
import type { WorkerLease } from "./worker-lease";

/**
 * Takes the first of `ids` that is still ready. Returns `undefined` if it got none. It waits for the outcome also after the lease has
 * ended, because only a take that is known can be excused.
 */
export async function takeJob(
  ids: readonly [string, ...string[]],
  lease: WorkerLease,
  context: QueueContext,
): Promise<Job | undefined> {
  using _use = lease.use();
  // The marker guards only the branch `then`, and the other candidates are taken in `otherwise`. So the whole take is nested.
  const plan = { conditions: [], then: [operation.txn(context.keys.take(ids, lease.id))], otherwise: [] };
  const options = { signal: context.looseEnds.closed, decideMs: Infinity };
  let isApplied = false;
  try {
    const decision = await commitWithKnownOutcome(plan, options, context);
    if (decision.kind === "never") return undefined;
    isApplied = true;
    const [ready, job, ...notes] =
      decision.kind === "answered"
        ? decision.result.results.flatMap(keysRead)
        : await takenAt(decision.header.revision, ids, context);
    const [excused, name] = (["excused", "names"] as const).map((part) =>
      notes.find((key) => key?.keyText.startsWith(context.keys.of(part))),
    );
    return job && new Job({ job, excused, name, mark: ready?.text ?? "" }, lease, context);
  } catch (error) {
    const { code, outcome } = error instanceof QuorateError ? error : { code: "UNKNOWN", outcome: "unknown" };
    // The lease is gone, or it may hold a job that nobody knows of.
    if (isApplied || outcome === "unknown" || code === "NOT_FOUND") lease.end(error);
    if (lease.over.aborted) return undefined;
    throw error;
  }
}

/** Finds the job that a transaction has taken whose answer was lost. Returns its keys in `ready`, `jobs` and `excused`. */
async function takenAt(
  revision: number,
  ids: readonly string[],
  context: QueueContext,
): Promise<(KeyValue | undefined)[]> {
  const { keys, looseEnds } = context;
  const store = new RepeatingStore(looseEnds.closed, context);
  const readAt = async (at: number): Promise<(KeyValue | undefined)[]> => {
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
    if (jobAt < 0) return [];
    const ready = await readyBefore({ id: ids[jobAt / 2]!, revision }, keys, (plan) => store.read(plan));
    return [ready, ...found.slice(jobAt, jobAt + 2)];
  };
  // Another worker may have taken the job since, so the past is read unless it is compacted.
  return readAt(revision).catch((error: unknown) => {
    if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") return readAt(0);
    throw error;
  });
}
