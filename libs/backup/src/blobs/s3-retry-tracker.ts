/** The retry status of one request. Dispose of it when the request ends. */
export interface RetryStatus extends Disposable {
  /** Records that an attempt failed, and that another one follows. */
  recordFailure(reason: string): void;
  /** The request makes progress again. */
  clear(): void;
}

/** Tracks which requests are being retried, and why. */
export class S3RetryTracker {
  /** In the order of their last failures. */
  readonly #reasons = new Map<RetryStatus, string>();

  /** The reason of the last failure among the requests that are being retried. */
  get lastReason(): string | undefined {
    return [...this.#reasons.values()].at(-1);
  }

  trackRequest(): RetryStatus {
    const clear = (): void => void this.#reasons.delete(request);
    const recordFailure = (reason: string): void => {
      clear();
      this.#reasons.set(request, reason);
    };
    const request: RetryStatus = { recordFailure, clear, [Symbol.dispose]: clear };
    return request;
  }
}
