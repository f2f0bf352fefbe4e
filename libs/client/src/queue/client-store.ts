import type { QueueStore } from "@quorate/queue";
import { isRefusal } from "../calls/refusals";
import type { WaitOptions } from "../calls/wait-options";
import { absoluteGuard, checkGuard, type GuardOptions } from "../kv/guard";
import { commitPlan } from "../recipes/retrying-store";
import type { QueueContext } from "./queue-context";
import { toReadResult, rangeOperation } from "./queue-keys";

/**
 * Returns the `QueueStore` through which one queue call reads and writes, using the client. Each of its
 * transactions takes effect only once, even if a response is lost.
 */
export function createQueueStore(
  { client, keys, keySpace }: QueueContext,
  { guard: relativeGuard, ...options }: WaitOptions & GuardOptions,
): QueueStore {
  let guard = absoluteGuard(relativeGuard, keySpace);
  return {
    async read(reads, atRevision) {
      const then = reads.map((read) => rangeOperation(read, atRevision));
      const { results, revision } = await commitPlan(
        client,
        { conditions: [], then, otherwise: [] },
        options,
      );
      return { results: results.map(toReadResult), revision };
    },
    transact: (run) => client.transact(run, { ...options, ...(guard && { guard }) }),
    isTooLarge: (error) => isRefusal(error, "too-large"),
    async copy(from, to) {
      const plan = keys.copy(from, to);
      const conditions = [...plan.conditions, ...(guard ? [guard] : [])];
      const { succeeded } = await commitPlan(client, { ...plan, conditions }, options);
      // Moving a large job takes two transactions, and this copy of its payload is the first. Once the copy
      // has succeeded, the move must be completed. So the second transaction doesn't check the guard again.
      if (succeeded) guard = undefined;
      if (guard) await checkGuard(guard, options, client);
      return succeeded;
    },
  };
}
