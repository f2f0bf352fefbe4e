import { ClaimLostError, operation, QuorateError, type HeldLock, type QuorateClient } from "@quorate/client";

import type { Change } from "../checkers/history";

/** The value of a counter that a lock protects, with the fencing token of its last writer. */
export interface LockedCounter {
  readonly count: number;
  readonly token: number;
}

/** The key prefix of a lock, and the key of the counter that it protects. */
export interface LockNames {
  readonly lock: string;
  readonly value: string;
}

/**
 * Takes a lock again and again, and increments a counter under it, until it is stopped. Only the lock guards
 * each increment.
 */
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
          await incrementUnderLock(this.client, lock, this.names.value);
      } catch (error) {
        // An increment with an unknown outcome is not repeated. After the unlock its guard refuses it.
        if (!isOutage(error)) throw error;
      }
    }
  }
}

/** Adds one to the count at `key`, unless the lock was lost. */
export async function incrementUnderLock(client: QuorateClient, lock: HeldLock, key: string): Promise<void> {
  const current = (await client.get(key))?.json() as LockedCounter | undefined;
  const next: LockedCounter = { count: (current?.count ?? 0) + 1, token: lock.fencingToken };
  await client
    .txn()
    .if(lock.guard)
    .then(operation.put(key, JSON.stringify(next)))
    .commit({ timeoutMs: 3000 });
}

/**
 * Whether all errors mean that the cluster is unavailable. A `SuppressedError` has two, if the unlock failed
 * after the increment did.
 */
export function isOutage(error: unknown): boolean {
  if (error instanceof SuppressedError) return isOutage(error.error) && isOutage(error.suppressed);
  return error instanceof QuorateError || error instanceof ClaimLostError;
}

/** Finds lost updates, and writes by a client that had lost the lock. */
export function countViolations(log: readonly Change[], { value }: LockNames): string[] {
  const counts = log.flatMap((change) =>
    change.key === value && change.value !== undefined ? [JSON.parse(change.value) as LockedCounter] : [],
  );
  return counts.flatMap(({ count, token }, index) => [
    ...(count === index + 1 ? [] : [`count ${count} stands at ${index + 1}: an update was lost`]),
    ...(token >= (counts[index - 1]?.token ?? 0)
      ? []
      : [`token ${token} came after ${counts[index - 1]?.token}`]),
  ]);
}
