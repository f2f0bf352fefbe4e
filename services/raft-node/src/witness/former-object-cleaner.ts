import { backOffMs, messageOf, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { WitnessStores } from "@quorate/witness";

/**
 * How often a deletion is attempted, which takes about ten minutes. A store that the witness has left may be
 * gone for good.
 */
const ATTEMPTS_MAX = 10;
const BACKOFF = { firstMs: 1000, maxMs: 300_000 };

/**
 * Deletes the witness objects that the voters no longer use. An old image of a disk could otherwise claim
 * one, and lead with its old data.
 */
export class FormerObjectCleaner {
  readonly #attempts = new Map<string, { failures: number; nextAt: number }>();

  constructor(
    private readonly dependencies: {
      readonly stores: WitnessStores;
      readonly clock: Clock;
      readonly logger: Logger;
    },
  ) {}

  /** Call this only while no voter can need any of the objects. */
  delete(witnessKeys: readonly string[]): void {
    const { stores, clock, logger } = this.dependencies;
    for (const witnessKey of this.#attempts.keys())
      if (!witnessKeys.includes(witnessKey)) this.#attempts.delete(witnessKey);
    for (const witnessKey of witnessKeys) {
      const attempts = this.#attempts.get(witnessKey) ?? { failures: 0, nextAt: -Infinity };
      if (clock.now() < attempts.nextAt) continue;
      attempts.nextAt = Infinity;
      this.#attempts.set(witnessKey, attempts);
      stores.delete(witnessKey).catch((error: unknown) => {
        attempts.failures += 1;
        if (attempts.failures < ATTEMPTS_MAX)
          attempts.nextAt = clock.now() + backOffMs(BACKOFF, attempts.failures);
        else
          logger.warn("can't delete a former object of the witness", {
            object: witnessKey,
            why: messageOf(error),
          });
      });
    }
  }
}
