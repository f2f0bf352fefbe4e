import type { ImportedLease } from "./import-source";
import type { ImportTarget } from "./import-target";
import { forEachConcurrently } from "../../connection/retries";

/** Time between two checks for due leases, in milliseconds. */
const CHECK_INTERVAL_MS = 500;

/** Renews the imported leases until the import ends. Otherwise a lease could expire and delete its keys. */
export class LeaseRenewer implements AsyncDisposable {
  readonly #renewals = new Map<bigint, { readonly lease: ImportedLease; dueAt: number }>();
  readonly #timer: NodeJS.Timeout;
  #currentRenewal: Promise<void> = Promise.resolve();
  #isRenewing = false;
  #firstError: unknown;

  constructor(private readonly target: ImportTarget) {
    this.#timer = setInterval(() => {
      if (!this.#isRenewing) this.#currentRenewal = this.#renewDueLeases(performance.now());
    }, CHECK_INTERVAL_MS);
  }

  /** Starts to renew the lease. */
  add(lease: ImportedLease): void {
    this.#renewals.set(lease.id, { lease, dueAt: nextRenewalTime(lease) });
  }

  /**
   * Renews all leases one last time, so that they have their full TTL left.
   *
   * @throws The error of the first failed renewal.
   */
  async finish(): Promise<void> {
    clearInterval(this.#timer);
    await this.#currentRenewal;
    await this.#renewDueLeases(Infinity);
    if (this.#firstError !== undefined) throw this.#firstError as Error;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await this.#currentRenewal;
  }

  /**
   * Renews the leases that are due by `now`. The promise never rejects: an error is stored, and `finish`
   * throws it.
   */
  async #renewDueLeases(now: number): Promise<void> {
    this.#isRenewing = true;
    try {
      const dueRenewals = [...this.#renewals.values()].filter(({ dueAt }) => dueAt <= now);
      await forEachConcurrently(dueRenewals, async (renewal) => {
        await this.target.renew(renewal.lease);
        renewal.dueAt = nextRenewalTime(renewal.lease);
      });
    } catch (error) {
      this.#firstError ??= error;
    }
    this.#isRenewing = false;
  }
}

/**
 * Returns when a lease is renewed next: after a third of its TTL. The monotonic clock is used, because leases
 * could expire if the system clock were set back.
 */
function nextRenewalTime({ ttlSeconds }: ImportedLease): number {
  return performance.now() + (ttlSeconds * 1000) / 3;
}
