import type { ImportedLease } from "./import-source";
import type { ImportTarget } from "./import-target";
import { forEachConcurrently } from "../../connection/retries";

/** How often to check which leases must be renewed. */
const RENEWAL_CHECK_INTERVAL_MS = 500;

/** Renews the imported leases until the import ends. Otherwise a lease could expire and delete its keys. */
export class LeaseRenewer implements AsyncDisposable {
  readonly #renewalsByLeaseId = new Map<bigint, { readonly lease: ImportedLease; dueAt: number }>();
  readonly #renewalTimer: NodeJS.Timeout;
  #currentRenewal: Promise<void> = Promise.resolve();
  #isRenewing = false;
  #firstError: unknown;

  constructor(private readonly target: ImportTarget) {
    this.#renewalTimer = setInterval(() => {
      if (!this.#isRenewing) this.#currentRenewal = this.#renewDueLeases(performance.now());
    }, RENEWAL_CHECK_INTERVAL_MS);
  }

  /** Starts to renew the lease. */
  add(lease: ImportedLease): void {
    this.#renewalsByLeaseId.set(lease.id, { lease, dueAt: nextRenewalTime(lease) });
  }

  /**
   * Renews all leases one last time, so that they have their full TTL left.
   *
   * @throws The error of the first failed renewal.
   */
  async finish(): Promise<void> {
    clearInterval(this.#renewalTimer);
    await this.#currentRenewal;
    await this.#renewDueLeases(Infinity);
    if (this.#firstError !== undefined) throw this.#firstError as Error;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#renewalTimer);
    await this.#currentRenewal;
  }

  /**
   * Renews the leases that are due by `now`. The promise never rejects: an error is stored, and `finish`
   * throws it.
   */
  async #renewDueLeases(now: number): Promise<void> {
    this.#isRenewing = true;
    try {
      const dueRenewals = [...this.#renewalsByLeaseId.values()].filter(({ dueAt }) => dueAt <= now);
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
