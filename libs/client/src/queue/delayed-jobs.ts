import { compare, operation } from "../kv/transaction";
import { commit } from "../recipes/repeating-store";
import type { KeyValue } from "../values/key-value";
import type { QueueContext } from "./queue-context";

/** The delayed jobs that one read finds. */
export const DELAYED_PAGE_JOBS = 32;

/**
 * Makes the delayed jobs ready whose time has come.
 *
 * @param delayed The first keys of `delayed`, which are in the order of time.
 * @returns Whether any time had come.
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
    const done = operation.delete(key.key);
    // Both keys were written together. If they differ, another worker was faster, or somebody has deleted a part of the job.
    const conditions = [keys.isTaken(id, key.modRevision)];
    const stale = {
      conditions: [compare.modRevision(key.key, "=", key.modRevision)],
      then: [done],
      otherwise: [],
    };
    const then = [done, ...keys.toReady(id, key.text)];
    return commit(client, { conditions, then, otherwise: [operation.txn(stale)] }, { signal });
  };
  await Promise.all(due.map(wake));
  return due.length > 0;
}
