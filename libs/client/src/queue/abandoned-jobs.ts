import { compare, operation, type Operation } from "../kv/transaction";
import { commit } from "../recipes/repeating-store";
import { between } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { OperationResult, TransactionResult } from "../values/results";
import type { QueueContext } from "./queue-context";
import { CRASH_SUSPECT, attemptsOf, countOf, isExhausted, keysRead } from "./queue-keys";

const PAGE_JOBS = 256;

/** Returns how many jobs are neither ready nor taken, given the counts of `jobs`, `ready` and `taken`. */
export function abandonedCount([jobs, ready, taken]: readonly OperationResult[]): number {
  return countOf(jobs) - countOf(ready) - countOf(taken);
}

/**
 * Makes the jobs of dead workers ready again. It reads from the oldest job until none is abandoned. Jobs are taken in order, so
 * it passes those in progress, and not those that wait.
 */
export async function returnAbandoned(context: QueueContext, signal: AbortSignal): Promise<void> {
  const { client, keys } = context;
  for (let from = ""; ;) {
    const rest = between(keys.of("jobs", from), keys.all("jobs").end!);
    const page = operation.range(rest, { limit: PAGE_JOBS, keysOnly: true });
    const counts = [keys.count("jobs"), keys.count("ready"), keys.count("taken")];
    const { results } = await client
      .txn()
      .then(...counts, page)
      .commit({ signal });
    const jobs = new Map(keysRead(results[3]).map((job) => [keys.idOf("jobs", job)!, job]));
    if (abandonedCount(results) <= 0 || jobs.size === 0) return;
    const to = `${[...jobs.keys()].at(-1)}\0`;
    const states = (["ready", "taken"] as const).map((part) =>
      operation.range(between(keys.of(part, from), keys.of(part, to))),
    );
    const found = await client
      .txn()
      .then(...states)
      .commit({ signal });
    for (const state of found.results.flatMap(keysRead))
      jobs.delete(keys.idOf("ready", state) ?? keys.idOf("taken", state)!);
    await Promise.all([...jobs].map(([id, job]) => returnOne(id, job, context, signal)));
    from = to;
  }
}

async function returnOne(
  id: string,
  job: KeyValue,
  context: QueueContext,
  signal: AbortSignal,
): Promise<void> {
  const { client, keys, attemptsMax, died, wallClock } = context;
  const isDead = attemptsOf(job) >= attemptsMax;
  const whole = isDead ? (await client.range({ start: job.key }, { signal })).keyValues[0] : undefined;
  const conditions = [
    compare.modRevision(job.key, "=", job.modRevision),
    compare.missing(keys.of("ready", id)),
    compare.missing(keys.of("taken", id)),
  ];
  const write = (then: readonly Operation[]): Promise<TransactionResult> =>
    commit(client, { conditions, then, otherwise: [] }, { signal });
  const cause = {
    reason: "its worker ended or froze",
    time: new Date(wallClock()).toISOString(),
    attempts: attemptsOf(job),
  };
  const { succeeded } = await write(
    whole === undefined ? keys.toReady(id, CRASH_SUSPECT) : keys.toDead(id, whole.value, cause),
  ).catch((error: unknown) => {
    if (!isExhausted(error)) throw error;
    return write(whole === undefined ? keys.toReady(id) : keys.toDead(id, whole.value));
  });
  if (succeeded && isDead) died(id, attemptsOf(job));
}
