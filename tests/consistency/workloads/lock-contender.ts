import { ClaimLostError, operation, QuorateError, type HeldLock, type QuorateClient } from "@quorate/client";

import type { Change } from "../checkers/history";

/** The count and the fencing token of its writer. */
export interface Count {
  readonly count: number;
  readonly token: number;
}

/** The key prefix of a lock, and the key of its count. */
export interface LockNames {
  readonly lock: string;
  readonly value: string;
}

/** Counts under a lock until it is stopped. Each write adds one and is guarded only by the lock. */
export class LockContender {
  readonly tokens: number[] = [];
  #stopped = false;
  readonly #work: Promise<void>;

  constructor(
    private readonly names: LockNames,
    private readonly client: QuorateClient,
  ) {
    this.#work = this.#contend();
  }

  stop(): Promise<void> {
    this.#stopped = true;
    return this.#work;
  }

  async #contend(): Promise<void> {
    while (!this.#stopped) {
      try {
        await using lock = await this.client.mutex(this.names.lock, { ttlSeconds: 3 }).lock();
        this.tokens.push(lock.fencingToken);
        for (let step = 0; step < 3 && lock.isHeld; step += 1)
          await countOnce(this.client, lock, this.names.value);
      } catch (error) {
        // An increment with an unknown outcome is not repeated. After the unlock its guard refuses it.
        if (!isOutage(error)) throw error;
      }
    }
  }
}

/** Adds one to the count at `key`, unless the lock was lost. */
export async function countOnce(client: QuorateClient, lock: HeldLock, key: string): Promise<void> {
  const now = (await client.get(key))?.json() as Count | undefined;
  const next: Count = { count: (now?.count ?? 0) + 1, token: lock.fencingToken };
  await client
    .txn()
    .if(lock.guard)
    .then(operation.put(key, JSON.stringify(next)))
    .commit({ timeoutMs: 3000 });
}

/** Whether all errors mean that the cluster does not answer. Unlocking may fail after the increment did. */
export function isOutage(error: unknown): boolean {
  if (error instanceof SuppressedError) return isOutage(error.error) && isOutage(error.suppressed);
  return error instanceof QuorateError || error instanceof ClaimLostError;
}

/** Finds lost updates, and writes by a client that had lost the lock. */
export function countViolations(log: readonly Change[], { value }: LockNames): string[] {
  const counts = log.flatMap((change) =>
    change.key === value && change.value !== undefined ? [JSON.parse(change.value) as Count] : [],
  );
  return counts.flatMap(({ count, token }, at) => [
    ...(count === at + 1 ? [] : [`count ${count} stands at ${at + 1}: an update was lost`]),
    ...(token >= (counts[at - 1]?.token ?? 0) ? [] : [`token ${token} came after ${counts[at - 1]?.token}`]),
  ]);
}
