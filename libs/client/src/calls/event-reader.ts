/** Answers the `next` calls of a loop over events. The owner keeps the events, and tells when more have come. */
export class EventReader<T> {
  #waiting: PromiseWithResolvers<IteratorResult<T, undefined>> | undefined;
  #isEnded = false;
  /** The error of the end, until it has been thrown. Later calls report a normal end. */
  #error: Error | undefined;

  /** @param take Removes and returns the owner's next event, if there is one. */
  constructor(private readonly take: () => T | undefined) {}

  get isEnded(): boolean {
    return this.#isEnded;
  }

  next(): Promise<IteratorResult<T, undefined>> {
    const event = this.take();
    if (event !== undefined) return Promise.resolve({ done: false, value: event });
    const { promise } = (this.#waiting ??= Promise.withResolvers());
    if (this.#isEnded) this.#reportEnd();
    return promise;
  }

  /** Gives the next event to a call that waits. */
  wake(): void {
    const event = this.#waiting === undefined ? undefined : this.take();
    if (event === undefined) return;
    this.#waiting?.resolve({ done: false, value: event });
    this.#waiting = undefined;
  }

  /** Ends the loop after the events that the owner still has. */
  end(error: Error | undefined): void {
    this.#isEnded = true;
    this.#error = error;
    this.#reportEnd();
  }

  #reportEnd(): void {
    if (this.#waiting === undefined) return;
    if (this.#error === undefined) this.#waiting.resolve({ done: true, value: undefined });
    else this.#waiting.reject(this.#error);
    this.#waiting = this.#error = undefined;
  }
}
