import { backOffMs, messageOf, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { WitnessStores } from "@quorate/witness";

/**
 * The maximum number of attempts to delete an object, which take about ten minutes in all. The limit is
 * needed because a former witness store may be gone for good.
 */
const DELETE_ATTEMPTS_MAX = 10;
const DELETE_BACKOFF = { firstMs: 1000, maxMs: 300_000 };

/**
 * Deletes the tie-breaker objects in the witness store that the voters no longer use. Otherwise a member that
 * starts from an old disk image could claim such an object, and lead with its old data.
 */
export class FormerObjectCleaner {
  readonly #deletionAttempts = new Map<string, { failures: number; nextAt: number }>();

  constructor(
    private readonly dependencies: {
      readonly stores: WitnessStores;
      readonly clock: Clock;
      readonly logger: Logger;
    },
  ) {}

  /** Deletes the objects with these keys. Call this only while no voter can need any of them. */
  delete(witnessKeys: readonly string[]): void {
    const { stores, clock, logger } = this.dependencies;
    for (const witnessKey of this.#deletionAttempts.keys())
      if (!witnessKeys.includes(witnessKey)) this.#deletionAttempts.delete(witnessKey);
    for (const witnessKey of witnessKeys) {
      const attempts = this.#deletionAttempts.get(witnessKey) ?? { failures: 0, nextAt: -Infinity };
      if (clock.now() < attempts.nextAt) continue;
      attempts.nextAt = Infinity;
      this.#deletionAttempts.set(witnessKey, attempts);
      stores.delete(witnessKey).catch((error: unknown) => {
        attempts.failures += 1;
        if (attempts.failures < DELETE_ATTEMPTS_MAX)
          attempts.nextAt = clock.now() + backOffMs(DELETE_BACKOFF, attempts.failures);
        else
          logger.warn("can't delete a former object of the witness", {
            object: witnessKey,
            why: messageOf(error),
          });
      });
    }
  }
}
