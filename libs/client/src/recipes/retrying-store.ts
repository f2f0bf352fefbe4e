import { cancelledError, clientClosedError } from "../errors";
import { exactly, type KeyRange } from "../values/key-range";
import type { CallOptions } from "../calls/pending-call";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import type { TransactionResult } from "../values/results";
import type { TransactionPlan } from "../kv/transaction";
import { WatchCompactedError } from "../watch/watch";
import type { ContenderStore } from "./contender-queue";
import { readContenders, type Contenders } from "./contenders";
import type { RecipeClient, RecipeDependencies } from "./recipe-dependencies";

/**
 * Retries a contender's calls while the cluster is unavailable, until the signal is aborted. Retries are safe
 * for writes too: a contender's key is named after its own lease, so a second attempt finds the key that the
 * first attempt wrote.
 */
export class RetryingStore implements ContenderStore {
  constructor(
    private readonly signal: AbortSignal,
    private readonly dependencies: RecipeDependencies,
  ) {}

  write(plan: TransactionPlan): Promise<TransactionResult> {
    const { client, clock } = this.dependencies;
    const { signal } = this;
    return retryWithBackoff(() => commitPlan(client, plan, { signal }), { clock, signal });
  }

  read(plan: TransactionPlan): Promise<TransactionResult> {
    return this.write(plan);
  }

  contenders(keys: KeyRange): Promise<Contenders> {
    const { client, clock } = this.dependencies;
    const { signal } = this;
    return retryWithBackoff(() => readContenders(client, keys, { signal }), { clock, signal });
  }

  /**
   * Waits until one of the keys is deleted.
   *
   * @returns false if the history since `fromRevision` was compacted, so that the keys may have been deleted
   *   or not.
   * @throws {QuorateError} CANCELLED: the signal was aborted, or the client was closed.
   */
  async untilDeleted(keys: readonly Uint8Array[], fromRevision: number): Promise<boolean> {
    const { signal } = this;
    const options = { fromRevision, without: "puts", signal } as const;
    await using watch = this.dependencies.client.watch(keys.map(exactly), options);
    try {
      const { done } = await watch.next();
      if (done !== true) return true;
    } catch (error) {
      if (error instanceof WatchCompactedError) return false;
      throw error;
    }
    if (signal.aborted) throw cancelledError(signal);
    throw clientClosedError();
  }
}

export function commitPlan(
  client: RecipeClient,
  plan: TransactionPlan,
  options: CallOptions,
): Promise<TransactionResult> {
  return client
    .txn()
    .if(...plan.conditions)
    .then(...plan.then)
    .else(...plan.otherwise)
    .commit(options);
}
