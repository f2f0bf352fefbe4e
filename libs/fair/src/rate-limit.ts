import type { Instant } from "@quorate/base";

export interface RateLimitOptions {
  /** The size of each bucket: the cost that one key may spend in a burst. */
  readonly burst: number;
  /** The refill rate of each bucket, in tokens per second. */
  readonly perSecond: number;
}

/** The maximum number of token buckets that are kept. The least recently used bucket is evicted first. */
const KEYS_MAX = 100_000;

/**
 * A rate limiter with a token bucket for each key, such as a user or an address. A request that costs more
 * than the burst is allowed when the bucket is full, and leaves the bucket in debt.
 */
export class RateLimit {
  /**
   * When the bucket of each key will be full again. A missing key has a full bucket. The least recently used
   * key comes first.
   */
  readonly #bucketFullAtByKey = new Map<string, Instant>();
  readonly #msPerToken: number;

  constructor(private readonly options: RateLimitOptions) {
    this.#msPerToken = 1000 / options.perSecond;
  }

  /**
   * Returns the milliseconds until the bucket of `key` has `cost` tokens, or 0 if the bucket has enough
   * tokens now.
   */
  waitMs(key: string, now: Instant, cost = 1): number {
    const untilFullMs = Math.max(0, (this.#bucketFullAtByKey.get(key) ?? now) - now);
    const allowedUntilFullMs = Math.max(0, this.options.burst - cost) * this.#msPerToken;
    return Math.max(0, untilFullMs - allowedUntilFullMs);
  }

  /**
   * Takes `cost` tokens from the bucket of `key` if the bucket has enough.
   *
   * @returns 0 if the tokens were taken. Otherwise, the milliseconds until the bucket has enough tokens.
   */
  take(key: string, now: Instant, cost = 1): number {
    const waitMs = this.waitMs(key, now, cost);
    if (waitMs === 0) this.charge(key, now, cost);
    return waitMs;
  }

  /** Takes `cost` tokens from the bucket of `key`, even if that leaves the bucket in debt. */
  charge(key: string, now: Instant, cost: number): void {
    const fullAt = Math.max(now, this.#bucketFullAtByKey.get(key) ?? now) + cost * this.#msPerToken;
    this.#bucketFullAtByKey.delete(key);
    this.#bucketFullAtByKey.set(key, fullAt);
    if (this.#bucketFullAtByKey.size > KEYS_MAX)
      this.#bucketFullAtByKey.delete(this.#bucketFullAtByKey.keys().next().value!);
  }
}
