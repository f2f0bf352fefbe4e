import { compare, operation } from "../kv/transaction";
import { commitPlan } from "../recipes/retrying-store";
import type { KeyValue } from "../values/key-value";
import type { QueueContext } from "./queue-context";

/** The maximum number of delayed jobs that one read returns. */
export const DELAYED_PAGE_JOBS = 32;

/**
 * Moves the delayed jobs that are due to `ready`.
 *
 * @param delayedKeys The queue's first keys under `delayed/`, earliest due time first.
 * @returns Whether any job was due.
 */
export async function wakeDueJobs(
  delayedKeys: readonly KeyValue[],
  { client, keys, wallClock }: QueueContext,
  signal: AbortSignal,
): Promise<boolean> {
  const now = wallClock();
  const dueKeys = delayedKeys.filter((key) => keys.delayOf(key).untilMs <= now);
  const wake = (key: KeyValue): Promise<unknown> => {
    const { id } = keys.delayOf(key);
    const deleteDelay = operation.delete(key.key);
    // A delayed job has a key in `delayed` and a key in `taken`, written at the same revision. If their
    // revisions differ, another worker has woken the job first, or somebody has deleted one of the job's
    // keys.
    const conditions = [keys.isTaken(id, key.modRevision)];
    const deleteIfStale = {
      conditions: [compare.modRevision(key.key, "=", key.modRevision)],
      then: [deleteDelay],
      otherwise: [],
    };
    const then = [deleteDelay, ...keys.toReady(id, key.text)];
    return commitPlan(client, { conditions, then, otherwise: [operation.txn(deleteIfStale)] }, { signal });
  };
  await Promise.all(dueKeys.map(wake));
  return dueKeys.length > 0;
}
