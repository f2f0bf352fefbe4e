/** The failures of one request. Disposing it says that the request has ended. */
export interface RequestTrouble extends Disposable {
  /** An attempt has failed, and another one follows. */
  note(reason: string): void;
  /** The request makes progress again. */
  clear(): void;
}

/** Knows which requests are being retried, and why. */
export class S3Troubles {
  /** In the order of their last failures. */
  readonly #reasons = new Map<RequestTrouble, string>();

  /** The reason of the last failure among the requests that are being retried. */
  get last(): string | undefined {
    return [...this.#reasons.values()].at(-1);
  }

  ofNewRequest(): RequestTrouble {
    const clear = (): void => void this.#reasons.delete(request);
    const note = (reason: string): void => {
      clear();
      this.#reasons.set(request, reason);
    };
    const request: RequestTrouble = { note, clear, [Symbol.dispose]: clear };
    return request;
  }
}
