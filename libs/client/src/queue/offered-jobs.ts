/** Asks the leader for ready jobs that no other worker is about to take. `JobOffers` is the leader's side. */
import type { OfferRequest } from "@quorate/protocol";
import { OFFER, type OfferOptions } from "../kv/requests";
import type { RangeResult } from "../values/results";
import type { QueueContext } from "./queue-context";
import { CRASH_SUSPECT, type ReadyJob } from "./queue-keys";

export interface WantedJobs {
  readonly count: number;
  /** False: the leader may overlook a job that has become ready in the last 100 ms, and is older than its last offers. */
  readonly needsOldest: boolean;
  readonly takesSuspects: boolean;
}

/** Offers end by themselves soon after. */
const WITHDRAW_MS = 1000;

/** The offers that one queue object has got. */
export class OfferedJobs {
  #worker: string | undefined;
  /** The ids of the last offers that are still ready, as far as this worker knows. "unknown" while their response is missing. */
  #unused: Set<string> | "unknown" = new Set();

  constructor(private readonly context: QueueContext) {}

  /** Also ends the earlier offers. @returns The jobs, oldest first, or "all offered" if other workers are about to take all ready ones. */
  async ask(wanted: WantedJobs, signal: AbortSignal): Promise<readonly ReadyJob[] | "all offered"> {
    const request = {
      fromFront: wanted.needsOldest || this.#hasUnused,
      withoutValue: wanted.takesSuspects ? "" : CRASH_SUSPECT,
      isLeaving: false,
    };
    this.#unused = "unknown";
    const { keyValues, more } = await this.#send(request, { limit: wanted.count, signal });
    const jobs = keyValues.map((key) => this.context.keys.readyJobOf(key));
    this.#unused = new Set(jobs.map(({ id }) => id));
    return jobs.length === 0 && more ? "all offered" : jobs;
  }

  /** Notes jobs that a take has got, or has found gone. */
  forget(jobs: readonly ReadyJob[]): void {
    if (this.#unused !== "unknown") for (const { id } of jobs) this.#unused.delete(id);
  }

  /** Lets other workers have the unused offers at once. */
  withdraw(): void {
    if (!this.#hasUnused) return;
    this.#unused = new Set();
    const request = { fromFront: false, withoutValue: "", isLeaving: true };
    this.#send(request, { limit: 1, timeoutMs: WITHDRAW_MS }).catch(() => undefined);
  }

  get #hasUnused(): boolean {
    return this.#unused === "unknown" || this.#unused.size > 0;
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
