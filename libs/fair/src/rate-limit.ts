import type { Instant } from "@quorate/base";

export interface RateLimitOptions {
  /** The cost that one key may have at once. */
  readonly burst: number;
  readonly perSecond: number;
}

/** Keys that are remembered. The one that was used least recently is forgotten first. */
const KEYS_MAX = 100_000;

/** A token bucket for each key, such as a user or an address. A cost above the burst needs a full bucket, and leaves a debt. */
export class RateLimit {
  /** When the bucket of each key will be full again. A key that is missing has a full one. The least recently used comes first. */
  readonly #fullAt = new Map<string, Instant>();
  readonly #tokenMs: number;

  constructor(private readonly options: RateLimitOptions) {
    this.#tokenMs = 1000 / options.perSecond;
  }

  /** @returns The milliseconds until `key` has enough tokens; 0: it has them. */
  waitMs(key: string, now: Instant, cost = 1): number {
    const missingMs = Math.max(0, (this.#fullAt.get(key) ?? now) - now);
    const sparedMs = Math.max(0, this.options.burst - cost) * this.#tokenMs;
    return Math.max(0, missingMs - sparedMs);
  }

  /** Takes the tokens if there are enough. @returns What {@link waitMs} would have returned before. */
  take(key: string, now: Instant, cost = 1): number {
    const waitMs = this.waitMs(key, now, cost);
    if (waitMs === 0) this.charge(key, now, cost);
    return waitMs;
  }

  /** Takes the tokens even if that leaves a debt. */
  charge(key: string, now: Instant, cost: number): void {
    const fullAt = Math.max(now, this.#fullAt.get(key) ?? now) + cost * this.#tokenMs;
    this.#fullAt.delete(key);
    this.#fullAt.set(key, fullAt);
    if (this.#fullAt.size > KEYS_MAX) this.#fullAt.delete(this.#fullAt.keys().next().value!);
  }
}
