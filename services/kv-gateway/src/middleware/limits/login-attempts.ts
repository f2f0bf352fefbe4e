import type { Clock } from "@quorate/base";
import { RateLimit, type RateLimitOptions } from "@quorate/fair";

/**
 * The rate limit for wrong passwords of one user from one address. The user can still log in from elsewhere,
 * and from that address a second after the last wrong password.
 */
const USER_FAILURES: RateLimitOptions = { burst: 10, perSecond: 1 };
/** The rate limit for wrong passwords from one address, for all users. */
const ADDRESS_FAILURES: RateLimitOptions = { burst: 100, perSecond: 5 };

/**
 * Slows down password guessing. Logins with the right password are never limited, as `etcdctl --user` logs in
 * for each command.
 */
export class LoginAttempts {
  readonly #byUser = new RateLimit(USER_FAILURES);
  readonly #byAddress = new RateLimit(ADDRESS_FAILURES);

  constructor(private readonly clock: Clock) {}

  /** Returns the milliseconds until this client may try again, or 0 if it may now. */
  waitMs(user: string, address: string): number {
    const now = this.clock.now();
    return Math.max(this.#byUser.waitMs(keyOf(user, address), now), this.#byAddress.waitMs(address, now));
  }

  /** Records a wrong password. */
  recordFailure(user: string, address: string): void {
    const now = this.clock.now();
    this.#byUser.take(keyOf(user, address), now);
    this.#byAddress.take(address, now);
  }
}

function keyOf(user: string, address: string): string {
  return `${address} ${user}`;
}
