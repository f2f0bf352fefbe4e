/**
 * A worker's request to the leader for *offers*: ready jobs that no other worker is about to take.
 * `JobOffers` is the leader's side.
 */
import type { OfferRequest } from "@quorate/protocol";
import { OFFER, type OfferOptions } from "../kv/requests";
import type { RangeResult } from "../values/results";
import type { QueueContext } from "./queue-context";
import { CRASH_SUSPECT, type ReadyJob } from "./queue-keys";

export interface OfferQuery {
  /** The maximum number of jobs to offer. */
  readonly count: number;
  /**
   * Whether the worker needs the oldest ready jobs. If false, the leader may continue after the jobs that it
   * offered last. It may then miss an older job that has become ready in the last 100 ms.
   */
  readonly needsOldest: boolean;
  /** Whether the leader may offer jobs that are suspected of having crashed a worker. */
  readonly takesSuspects: boolean;
}

/** The timeout for withdrawing offers. They expire by themselves soon after. */
const WITHDRAW_TIMEOUT_MS = 1000;

/**
 * The jobs that the leader has offered to one `Queue` object. The leader withholds these jobs from other
 * workers for a moment.
 */
export class OfferedJobs {
  #workerId: string | undefined;
  /**
   * The ids of the most recently offered jobs that are still ready, as far as this worker knows. "unknown"
   * until the leader's response has arrived.
   */
  #unusedOfferIds: Set<string> | "unknown" = new Set();

  constructor(private readonly context: QueueContext) {}

  /**
   * Requests new job offers from the leader, which cancels this worker's earlier offers.
   *
   * @returns The jobs, oldest first, or "all offered" if other workers are about to take all ready ones.
   */
  async requestOffers(query: OfferQuery, signal: AbortSignal): Promise<readonly ReadyJob[] | "all offered"> {
    const request = {
      fromFront: query.needsOldest || this.#hasUnusedOffers,
      withoutValue: query.takesSuspects ? "" : CRASH_SUSPECT,
      isLeaving: false,
    };
    this.#unusedOfferIds = "unknown";
    const { keyValues, more } = await this.#send(request, { limit: query.count, signal });
    const jobs = keyValues.map((key) => this.context.keys.readyJobOf(key));
    this.#unusedOfferIds = new Set(jobs.map(({ id }) => id));
    return jobs.length === 0 && more ? "all offered" : jobs;
  }

  /** Removes jobs that this worker has taken, or has found to be no longer ready. */
  forget(jobs: readonly ReadyJob[]): void {
    if (this.#unusedOfferIds !== "unknown") for (const { id } of jobs) this.#unusedOfferIds.delete(id);
  }

  /** Lets other workers have the unused offers at once. */
  withdraw(): void {
    if (!this.#hasUnusedOffers) return;
    this.#unusedOfferIds = new Set();
    const request = { fromFront: false, withoutValue: "", isLeaving: true };
    this.#send(request, { limit: 1, timeoutMs: WITHDRAW_TIMEOUT_MS }).catch(() => undefined);
  }

  get #hasUnusedOffers(): boolean {
    return this.#unusedOfferIds === "unknown" || this.#unusedOfferIds.size > 0;
  }

  #send(
    request: Omit<OfferRequest, "worker">,
    options: { readonly limit: number; readonly signal?: AbortSignal; readonly timeoutMs?: number },
  ): Promise<RangeResult> {
    const { client, keys, randomId } = this.context;
    this.#workerId ??= randomId().toString(36);
    const offer: OfferOptions = { [OFFER]: { ...request, worker: this.#workerId } };
    return client.range(keys.all("ready"), { ...options, ...offer });
  }
}
