/**
 * Implements `next` of an async iterator over events. The object that owns this reader buffers the events,
 * and calls `wake` when new events arrive.
 */
export class EventReader<T> {
  #pendingNext: PromiseWithResolvers<IteratorResult<T, undefined>> | undefined;
  #isEnded = false;
  /**
   * The error that ended the iteration. It is cleared once it has been thrown, so later calls of `next`
   * report a normal end.
   */
  #error: Error | undefined;

  /** @param take Removes and returns the owner's next event, if there is one. */
  constructor(private readonly take: () => T | undefined) {}

  get isEnded(): boolean {
    return this.#isEnded;
  }

  next(): Promise<IteratorResult<T, undefined>> {
    const event = this.take();
    if (event !== undefined) return Promise.resolve({ done: false, value: event });
    const { promise } = (this.#pendingNext ??= Promise.withResolvers());
    if (this.#isEnded) this.#reportEnd();
    return promise;
  }

  /** Resolves a pending `next` call with the next event, if there is one. */
  wake(): void {
    const event = this.#pendingNext === undefined ? undefined : this.take();
    if (event === undefined) return;
    this.#pendingNext?.resolve({ done: false, value: event });
    this.#pendingNext = undefined;
  }

  /** Ends the iteration. Events that are still buffered are delivered first. */
  end(error: Error | undefined): void {
    this.#isEnded = true;
    this.#error = error;
    this.#reportEnd();
  }

  #reportEnd(): void {
    if (this.#pendingNext === undefined) return;
    if (this.#error === undefined) this.#pendingNext.resolve({ done: true, value: undefined });
    else this.#pendingNext.reject(this.#error);
    this.#pendingNext = this.#error = undefined;
  }
}
