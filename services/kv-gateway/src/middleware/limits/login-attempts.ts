import type { Clock } from "@quorate/base";
import { RateLimit, type RateLimitOptions } from "@quorate/fair";

/**
 * The rate limit for wrong passwords, for each pair of user and IP address. At the limit, the user can still
 * log in from other addresses. From the same address, the user can log in one second after the last wrong
 * password.
 */
const USER_FAILURE_RATE_LIMIT: RateLimitOptions = { burst: 10, perSecond: 1 };
/** The rate limit for wrong passwords from one address, for all users. */
const ADDRESS_FAILURE_RATE_LIMIT: RateLimitOptions = { burst: 100, perSecond: 5 };

/**
 * Slows down password guessing. Logins with the right password are never limited, as `etcdctl --user` logs in
 * for each command.
 */
export class LoginAttempts {
  readonly #failuresByUser = new RateLimit(USER_FAILURE_RATE_LIMIT);
  readonly #failuresByAddress = new RateLimit(ADDRESS_FAILURE_RATE_LIMIT);

  constructor(private readonly clock: Clock) {}

  /** Returns the milliseconds until this client may try again, or 0 if it may now. */
  waitMs(user: string, address: string): number {
    const now = this.clock.now();
    return Math.max(
      this.#failuresByUser.waitMs(rateLimitKey(user, address), now),
      this.#failuresByAddress.waitMs(address, now),
    );
  }

  /** Records a wrong password. */
  recordFailure(user: string, address: string): void {
    const now = this.clock.now();
    this.#failuresByUser.take(rateLimitKey(user, address), now);
    this.#failuresByAddress.take(address, now);
  }
}

function rateLimitKey(user: string, address: string): string {
  return `${address} ${user}`;
}
