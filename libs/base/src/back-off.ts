export interface BackOffOptions {
  /** The delay after the first failure, in milliseconds. */
  readonly firstMs: number;
  /** The upper limit of the delay, in milliseconds. If `firstMs` is higher, `firstMs` is the limit. */
  readonly maxMs: number;
  /** Each delay is this many times as long as the one before. Default: 2. */
  readonly factor?: number;
}

/**
 * Returns the delay before the next attempt, with exponential backoff.
 *
 * @param failures How many attempts have failed in a row, at least 1.
 */
export function backOffMs({ firstMs, maxMs, factor = 2 }: BackOffOptions, failures: number): number {
  return firstMs === 0 ? 0 : Math.min(firstMs * factor ** (failures - 1), Math.max(firstMs, maxMs));
}

/** Exponential backoff that counts the consecutive failures itself. See {@link backOffMs}. */
export class BackOff {
  #failures = 0;

  constructor(private readonly options: BackOffOptions) {}

  /** Counts a failure, and returns the delay before the next attempt. */
  next(): number {
    this.#failures += 1;
    return backOffMs(this.options, this.#failures);
  }

  /** Resets the delay to its first value. Call it after a success. */
  reset(): void {
    this.#failures = 0;
  }
}
