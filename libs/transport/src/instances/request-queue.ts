import type { Instant } from "@quorate/base";
import type { RequestResult } from "../transport";
import type { RoutedRequest } from "./routed-request";

export interface RequestQueueOptions {
  /**
   * How long a request may wait for a service instance, in milliseconds. The wait is also limited to half of
   * the request's timeout. After that, the request ends as "not-sent". Default: the request waits for its
   * whole timeout.
   */
  readonly queueTimeoutMs?: number;
  /** Creates the "not-sent" result, including a reason, for a request that has exceeded `queueTimeoutMs`. */
  readonly queueTimeoutResult?: (subject: string) => RequestResult;
}

/**
 * The requests of a `Route` that wait for an instance, oldest first. A callback may add or remove requests
 * while the queue is being processed.
 */
export class RequestQueue {
  readonly #expiryByRequest = new Map<RoutedRequest, Instant>();

  constructor(
    private readonly subject: string,
    private readonly options: RequestQueueOptions,
  ) {}

  get size(): number {
    return this.#expiryByRequest.size;
  }

  /** The time at which the next request expires, or `Infinity` if the queue is empty. */
  get nextExpiry(): Instant {
    let earliestExpiry = Infinity;
    for (const expiresAt of this.#expiryByRequest.values())
      earliestExpiry = Math.min(earliestExpiry, expiresAt);
    return earliestExpiry;
  }

  /** Queues the request, and returns the time at which it expires. */
  add(request: RoutedRequest, now: Instant): Instant {
    const { queueTimeoutMs } = this.options;
    const remainingMs = request.deadline - now;
    const expiresAt =
      now + (queueTimeoutMs === undefined ? remainingMs : Math.min(queueTimeoutMs, remainingMs / 2));
    this.#expiryByRequest.set(request, expiresAt);
    return expiresAt;
  }

  /** Returns false if the request is no longer queued. */
  remove(request: RoutedRequest): boolean {
    return this.#expiryByRequest.delete(request);
  }

  toArray(): RoutedRequest[] {
    return [...this.#expiryByRequest.keys()];
  }

  takeAll(): RoutedRequest[] {
    const requests = this.toArray();
    this.#expiryByRequest.clear();
    return requests;
  }

  /** Fails the requests that have waited too long. */
  expire(now: Instant): void {
    for (const [request, expiresAt] of [...this.#expiryByRequest]) {
      if (expiresAt > now || !this.remove(request)) continue;
      request.callback(this.options.queueTimeoutResult?.(this.subject) ?? { kind: "not-sent" });
    }
  }
}
