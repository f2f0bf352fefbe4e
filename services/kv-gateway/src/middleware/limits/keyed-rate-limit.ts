import type { Instant } from "@quorate/base";

export interface KeyedRateLimitOptions {
  /** Events of one key that are allowed at once. */
  readonly burst: number;
  readonly perSecond: number;
}

/** Keys that are remembered. The one that was used least recently is forgotten first. */
const KEYS_MAX = 100_000;

/** A token bucket for each key, such as a user or an address. */
export class KeyedRateLimit {
  /** When the bucket of each key will be full again. A key that is missing has a full one. The least recently used comes first. */
  readonly #fullAt = new Map<string, Instant>();
  readonly #tokenMs: number;

  constructor(private readonly options: KeyedRateLimitOptions) {
    this.#tokenMs = 1000 / options.perSecond;
  }

  /** @returns The milliseconds until `key` has a token; 0: it has one. */
  waitMs(key: string, now: Instant): number {
    const missingMs = Math.max(0, (this.#fullAt.get(key) ?? now) - now);
    const sparedMs = (this.options.burst - 1) * this.#tokenMs;
    return Math.max(0, missingMs - sparedMs);
  }

  /** Takes a token if there is one. @returns What {@link waitMs} would have returned before. */
  take(key: string, now: Instant): number {
    const waitMs = this.waitMs(key, now);
    if (waitMs > 0) return waitMs;
    const fullAt = Math.max(now, this.#fullAt.get(key) ?? now) + this.#tokenMs;
    this.#fullAt.delete(key);
    this.#fullAt.set(key, fullAt);
    if (this.#fullAt.size > KEYS_MAX) this.#fullAt.delete(this.#fullAt.keys().next().value!);
    return 0;
  }
}
