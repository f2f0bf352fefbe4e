import type { Instant } from "@quorate/base";

export interface RateLimitOptions {
  /** Events allowed at once. */
  readonly burst: number;
  readonly perSecond: number;
}

/** A token bucket for frames that cost the server more than the client. Clients send a few of them; attackers send many. */
export class RateLimit {
  #tokens: number;
  #updatedAt: Instant = 0;

  constructor(private readonly options: RateLimitOptions) {
    this.#tokens = options.burst;
  }

  /** @param now In milliseconds. @returns false if the limit is exceeded. */
  take(now: Instant): boolean {
    const { burst, perSecond } = this.options;
    this.#tokens = Math.min(burst, this.#tokens + ((now - this.#updatedAt) * perSecond) / 1000) - 1;
    this.#updatedAt = now;
    return this.#tokens >= 0;
  }
}
