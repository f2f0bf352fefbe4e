import { copyIfBytes, type Bytes } from "../values/bytes";
import { acquireClaim } from "./acquire-claim";
import { Claim } from "./claim";
import type { RecipeDependencies, RecipeOptions } from "./recipe-dependencies";
import type { WaitOptions } from "../calls/wait-options";

/**
 * A lock that all clients of a cluster share by its name. Contenders get the lock in the order in which they
 * asked. Made by `QuorateClient.mutex`.
 *
 * The lock is not reentrant. Each call of `lock` is a separate contender, even within one process, so a
 * holder that calls `lock` again waits for itself.
 */
export class Mutex {
  readonly #name: Bytes;

  constructor(
    name: Bytes,
    private readonly options: RecipeOptions,
    private readonly dependencies: RecipeDependencies,
  ) {
    this.#name = copyIfBytes(name);
  }

  /**
   * Waits for the lock until the signal is aborted. The wait survives failures of the cluster that are
   * shorter than the TTL.
   *
   * @throws {ClaimLostError} A failure lasted longer than the TTL, or somebody deleted the contender's key.
   * @throws {QuorateError} CANCELLED: the signal was aborted. The contender's key is deleted, at the latest
   *   after the TTL.
   */
  async lock(options: WaitOptions = {}): Promise<HeldLock> {
    return (await this.#acquire(options, { mayWait: true }))!;
  }

  /**
   * Acquires the lock without waiting. Returns `undefined` if another contender has the lock or waits for it.
   */
  async tryLock(options: WaitOptions = {}): Promise<HeldLock | undefined> {
    return this.#acquire(options, { mayWait: false });
  }

  async #acquire(options: WaitOptions, waitPolicy: { mayWait: boolean }): Promise<HeldLock | undefined> {
    const request = { ...this.options, name: this.#name, value: "" };
    const claim = await acquireClaim(request, options, this.dependencies, waitPolicy);
    return claim && new HeldLock(claim, this.dependencies);
  }
}

/** An acquired lock. It is held until it is unlocked, disposed of or lost. */
export class HeldLock extends Claim {
  /**
   * Releases the lock. Idempotent, and does nothing if the lock was lost.
   *
   * @throws {QuorateError} The cluster didn't answer in time. The lock then ends with its TTL at the latest.
   */
  unlock(): Promise<void> {
    return this.release();
  }
}
