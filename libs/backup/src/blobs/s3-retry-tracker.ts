/** The retry status of one request. Dispose of it when the request ends. */
export interface RetryStatus extends Disposable {
  /** Records that an attempt failed, and that another one follows. */
  recordFailure(reason: string): void;
  /** Clears the recorded failure, because the request makes progress again. */
  clear(): void;
}

/** Tracks which requests are being retried, and why. */
export class S3RetryTracker {
  /** The last failure reason of each request that is being retried, in the order of these failures. */
  readonly #failureReasonsByRequest = new Map<RetryStatus, string>();

  /** The reason of the last failure among the requests that are being retried. */
  get lastReason(): string | undefined {
    return [...this.#failureReasonsByRequest.values()].at(-1);
  }

  trackRequest(): RetryStatus {
    const clear = (): void => void this.#failureReasonsByRequest.delete(retryStatus);
    const recordFailure = (reason: string): void => {
      clear();
      this.#failureReasonsByRequest.set(retryStatus, reason);
    };
    const retryStatus: RetryStatus = { recordFailure, clear, [Symbol.dispose]: clear };
    return retryStatus;
  }
}
