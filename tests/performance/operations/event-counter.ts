/** Counts what a watch delivers, and lets a row wait for a number. */
export class EventCounter {
  #count = 0;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  add(count: number): void {
    this.#count += count;
    this.#wake?.();
  }

  fail(error: Error): void {
    this.#failure ??= error;
    this.#wake?.();
  }

  /**
   * Only one caller may wait at a time.
   *
   * @throws {Error} The watch has failed, or has delivered more than `total`.
   */
  async until(total: number): Promise<void> {
    while (this.#count < total) {
      if (this.#failure !== undefined) throw this.#failure;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    if (this.#count > total) throw new Error(`a watch delivered ${this.#count} in place of ${total}`);
  }
}
