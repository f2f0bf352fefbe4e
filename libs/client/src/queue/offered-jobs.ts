/**
 * Requests *offers* from the leader: ready jobs that no other worker is about to take. `JobOffers` is the
 * leader's side.
 */
import type { OfferRequest } from "@quorate/protocol";
import { OFFER, type OfferOptions } from "../kv/requests";
import type { RangeResult } from "../values/results";
import type { QueueContext } from "./queue-context";
import { CRASH_SUSPECT, type ReadyJob } from "./queue-keys";

export interface OfferQuery {
  readonly count: number;
  /**
   * If false, the leader may skip a job that has become ready in the last 100 ms and is older than its last
   * offers.
   */
  readonly needsOldest: boolean;
  readonly takesSuspects: boolean;
}

/** The timeout for withdrawing offers. They expire by themselves soon after. */
const WITHDRAW_TIMEOUT_MS = 1000;

/**
 * The jobs that the leader has offered to one queue object, and so withholds from other workers for a moment.
 */
export class OfferedJobs {
  #worker: string | undefined;
  /**
   * The ids of the last offers that are still ready, as far as this worker knows. "unknown" while their
   * response is missing.
   */
  #unusedIds: Set<string> | "unknown" = new Set();

  constructor(private readonly context: QueueContext) {}

  /**
   * Requests new offers, which ends the earlier ones.
   *
   * @returns The jobs, oldest first, or "all offered" if other workers are about to take all ready ones.
   */
  async requestOffers(query: OfferQuery, signal: AbortSignal): Promise<readonly ReadyJob[] | "all offered"> {
    const request = {
      fromFront: query.needsOldest || this.#hasUnused,
      withoutValue: query.takesSuspects ? "" : CRASH_SUSPECT,
      isLeaving: false,
    };
    this.#unusedIds = "unknown";
    const { keyValues, more } = await this.#send(request, { limit: query.count, signal });
    const jobs = keyValues.map((key) => this.context.keys.readyJobOf(key));
    this.#unusedIds = new Set(jobs.map(({ id }) => id));
    return jobs.length === 0 && more ? "all offered" : jobs;
  }

  /** Removes jobs that this worker has taken, or has found to be no longer ready. */
  forget(jobs: readonly ReadyJob[]): void {
    if (this.#unusedIds !== "unknown") for (const { id } of jobs) this.#unusedIds.delete(id);
  }

  /** Lets other workers have the unused offers at once. */
  withdraw(): void {
    if (!this.#hasUnused) return;
    this.#unusedIds = new Set();
    const request = { fromFront: false, withoutValue: "", isLeaving: true };
    this.#send(request, { limit: 1, timeoutMs: WITHDRAW_TIMEOUT_MS }).catch(() => undefined);
  }

  get #hasUnused(): boolean {
    return this.#unusedIds === "unknown" || this.#unusedIds.size > 0;
  }

  #send(
    request: Omit<OfferRequest, "worker">,
    options: { readonly limit: number; readonly signal?: AbortSignal; readonly timeoutMs?: number },
  ): Promise<RangeResult> {
    const { client, keys, randomId } = this.context;
    this.#worker ??= randomId().toString(36);
    const offer: OfferOptions = { [OFFER]: { ...request, worker: this.#worker } };
    return client.range(keys.all("ready"), { ...options, ...offer });
  }
}
