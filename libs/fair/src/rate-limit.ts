import type { Instant } from "@quorate/base";

export interface RateLimitOptions {
  /** The size of each bucket: the cost that one key may spend in a burst. */
  readonly burst: number;
  readonly perSecond: number;
}

/** How many buckets are kept. The least recently used one is evicted first. */
const KEYS_MAX = 100_000;

/**
 * A token bucket for each key, such as a user or an address. A cost above the burst needs a full bucket, and
 * leaves a debt.
 */
export class RateLimit {
  /**
   * When the bucket of each key will be full again. A missing key has a full bucket. The least recently used
   * key comes first.
   */
  readonly #fullAt = new Map<string, Instant>();
  readonly #msPerToken: number;

  constructor(private readonly options: RateLimitOptions) {
    this.#msPerToken = 1000 / options.perSecond;
  }

  /** Returns the milliseconds until `key` has enough tokens, or 0 if it has them now. */
  waitMs(key: string, now: Instant, cost = 1): number {
    const untilFullMs = Math.max(0, (this.#fullAt.get(key) ?? now) - now);
    const spareTokensMs = Math.max(0, this.options.burst - cost) * this.#msPerToken;
    return Math.max(0, untilFullMs - spareTokensMs);
  }

  /**
   * Takes the tokens if there are enough.
   *
   * @returns What {@link waitMs} would have returned before.
   */
  take(key: string, now: Instant, cost = 1): number {
    const waitMs = this.waitMs(key, now, cost);
    if (waitMs === 0) this.charge(key, now, cost);
    return waitMs;
  }

  /** Takes the tokens even if that leaves a debt. */
  charge(key: string, now: Instant, cost: number): void {
    const fullAt = Math.max(now, this.#fullAt.get(key) ?? now) + cost * this.#msPerToken;
    this.#fullAt.delete(key);
    this.#fullAt.set(key, fullAt);
    if (this.#fullAt.size > KEYS_MAX) this.#fullAt.delete(this.#fullAt.keys().next().value!);
  }
}
