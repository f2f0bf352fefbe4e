import { QuorateError } from "../errors";
import { operation } from "../kv/transaction";
import { RepeatingStore } from "../recipes/repeating-store";
import { commitWithKnownOutcome } from "../transact/commit-with-known-outcome";
import type { KeyValue } from "../values/key-value";
import { Job } from "./job";
import type { QueueContext } from "./queue-context";
import { keysRead } from "./queue-keys";
import type { WorkerLease } from "./worker-lease";

const ANSWER_MS = 2000;

/** Takes the first of `ids` that is still ready. Returns `undefined` if it got none. */
export async function takeJob(
  ids: readonly [string, ...string[]],
  lease: WorkerLease,
  context: QueueContext,
): Promise<Job | undefined> {
  using _use = lease.use();
  const plan = context.keys.take(ids, lease.id);
  const options = { timeoutMs: ANSWER_MS, signal: lease.over, decideMs: Infinity };
  let isApplied = false;
  try {
    const decision = await commitWithKnownOutcome(plan, options, context);
    if (decision.kind === "never") return undefined;
    isApplied = true;
    const [ready, job] = decision.kind === "answered" ? decision.result.results.flatMap(keysRead) : [];
    const stored =
      decision.kind === "answered" ? job : await takenAt(decision.header.revision, ids, lease, context);
    return stored === undefined ? undefined : new Job(stored, lease, context, ready?.text);
  } catch (error) {
    const { code, outcome } = error instanceof QuorateError ? error : { code: "UNKNOWN", outcome: "unknown" };
    // The lease is gone, or it may hold a job that nobody knows of.
    if (isApplied || outcome === "unknown" || code === "NOT_FOUND") lease.end(error);
    if (lease.over.aborted) return undefined;
    throw error;
  }
}

/** Finds the job that a transaction has taken whose answer was lost. */
async function takenAt(
  revision: number,
  ids: readonly string[],
  lease: WorkerLease,
  context: QueueContext,
): Promise<KeyValue | undefined> {
  const bounds = { minModRevision: revision, maxModRevision: revision };
  const then = ids.map((id) => operation.get(context.keys.of("jobs", id), bounds));
  const { results } = await new RepeatingStore(lease.over, context).read({
    conditions: [],
    then,
    otherwise: [],
  });
  return results.flatMap(keysRead)[0];
}
