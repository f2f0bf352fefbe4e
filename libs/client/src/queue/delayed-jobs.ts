import { compare, operation } from "../kv/transaction";
import { commitPlan } from "../recipes/retrying-store";
import type { KeyValue } from "../values/key-value";
import type { QueueContext } from "./queue-context";

/** The most delayed jobs that one read returns. */
export const DELAYED_PAGE_JOBS = 32;

/**
 * Moves the delayed jobs that are due to `ready`.
 *
 * @param delayed The first keys of `delayed`, which are in the order of time.
 * @returns Whether any job was due.
 */
export async function wakeDueJobs(
  delayed: readonly KeyValue[],
  { client, keys, wallClock }: QueueContext,
  signal: AbortSignal,
): Promise<boolean> {
  const now = wallClock();
  const due = delayed.filter((key) => keys.delayOf(key).untilMs <= now);
  const wake = (key: KeyValue): Promise<unknown> => {
    const { id } = keys.delayOf(key);
    const deleteDelay = operation.delete(key.key);
    // Both keys were written together. If they differ, another worker was faster, or somebody has deleted a
    // part of the job.
    const conditions = [keys.isTaken(id, key.modRevision)];
    const deleteIfStale = {
      conditions: [compare.modRevision(key.key, "=", key.modRevision)],
      then: [deleteDelay],
      otherwise: [],
    };
    const then = [deleteDelay, ...keys.toReady(id, key.text)];
    return commitPlan(client, { conditions, then, otherwise: [operation.txn(deleteIfStale)] }, { signal });
  };
  await Promise.all(due.map(wake));
  return due.length > 0;
}
