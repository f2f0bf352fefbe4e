import { backOffMs, messageOf, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { WitnessStores } from "@quorate/witness";

/** The attempts last for about ten minutes. A store that the witness has left may be gone for good. */
const ATTEMPTS_MAX = 10;
const PAUSES = { firstMs: 1000, maxMs: 300_000 };

/** Deletes the objects that the voters have given up. An old image of a disk could otherwise claim one, and lead with its old data. */
export class FormerObjects {
  readonly #attempts = new Map<string, { failures: number; nextAt: number }>();

  constructor(
    private readonly dependencies: {
      readonly stores: WitnessStores;
      readonly clock: Clock;
      readonly logger: Logger;
    },
  ) {}

  /** Call this only while no voter can need any of the objects. */
  delete(objects: readonly string[]): void {
    const { stores, clock, logger } = this.dependencies;
    for (const known of this.#attempts.keys()) if (!objects.includes(known)) this.#attempts.delete(known);
    for (const object of objects) {
      const attempts = this.#attempts.get(object) ?? { failures: 0, nextAt: -Infinity };
      if (clock.now() < attempts.nextAt) continue;
      attempts.nextAt = Infinity;
      this.#attempts.set(object, attempts);
      stores.delete(object).catch((error: unknown) => {
        attempts.failures += 1;
        if (attempts.failures < ATTEMPTS_MAX)
          attempts.nextAt = clock.now() + backOffMs(PAUSES, attempts.failures);
        else logger.warn("can't delete a former object of the witness", { object, why: messageOf(error) });
      });
    }
  }
}
