import type { ImportedLease } from "./import-source";
import type { ImportTarget } from "./import-target";
import { forEachConcurrently } from "../../connection/retries";

/** Time between two checks for due leases, in milliseconds. */
const CHECK_EVERY_MS = 500;

/** Renews the imported leases until the import ends. Otherwise a lease could expire and delete its keys. */
export class LeaseRenewer implements AsyncDisposable {
  readonly #renewals = new Map<bigint, { readonly lease: ImportedLease; dueAt: number }>();
  readonly #timer: NodeJS.Timeout;
  #renewing: Promise<void> = Promise.resolve();
  #isRenewing = false;
  #failure: unknown;

  constructor(private readonly target: ImportTarget) {
    this.#timer = setInterval(() => {
      if (!this.#isRenewing) this.#renewing = this.#renew(performance.now());
    }, CHECK_EVERY_MS);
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
    await this.#renewing;
    await this.#renew(Infinity);
    if (this.#failure !== undefined) throw this.#failure as Error;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await this.#renewing;
  }

  /** Renews the leases that are due by `now`. It never rejects: a failure is stored for `finish`. */
  async #renew(now: number): Promise<void> {
    this.#isRenewing = true;
    try {
      const due = [...this.#renewals.values()].filter(({ dueAt: at }) => at <= now);
      await forEachConcurrently(due, async (entry) => {
        await this.target.renew(entry.lease);
        entry.dueAt = nextRenewalTime(entry.lease);
      });
    } catch (error) {
      this.#failure ??= error;
    }
    this.#isRenewing = false;
  }
}

/**
 * Returns the monotonic time of the next renewal. With the system time, leases could expire after it was set
 * back.
 */
function nextRenewalTime({ ttlSeconds }: ImportedLease): number {
  return performance.now() + (ttlSeconds * 1000) / 3;
}
