/** The retry status of one request. Dispose of it when the request ends. */
export interface RequestTrouble extends Disposable {
  /** Records that an attempt failed, and that another one follows. */
  recordFailure(reason: string): void;
  /** The request makes progress again. */
  clear(): void;
}

/** Tracks which requests are being retried, and why. */
export class S3Troubles {
  /** In the order of their last failures. */
  readonly #reasons = new Map<RequestTrouble, string>();

  /** The reason of the last failure among the requests that are being retried. */
  get last(): string | undefined {
    return [...this.#reasons.values()].at(-1);
  }

  trackRequest(): RequestTrouble {
    const clear = (): void => void this.#reasons.delete(request);
    const recordFailure = (reason: string): void => {
      clear();
      this.#reasons.set(request, reason);
    };
    const request: RequestTrouble = { recordFailure, clear, [Symbol.dispose]: clear };
    return request;
  }
}
