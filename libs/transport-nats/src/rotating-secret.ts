import { isDeepStrictEqual } from "node:util";
import { messageOf } from "@quorate/base";

/**
 * A secret that is read from files which may be rotated. Each connection attempt rereads the files. The files
 * aren't watched: a broker itself closes a connection whose secret is no longer valid, and closing it earlier
 * would only fail more requests.
 */
export class RotatingSecret<Secret> {
  /** Why the last read of the files has failed. `undefined` if it has succeeded. */
  problem: string | undefined;
  #newestSecret: Secret;
  #lastOfferedSecret: Secret;
  #lastAcceptedSecret: Secret;
  /** The number of login attempts since the last successful login, or since the secret last changed. */
  #attemptCount = 0;

  /** @param read Throws if the files are missing or invalid, as they may be during a renewal. */
  constructor(
    initialSecret: Secret,
    private readonly read: () => Secret,
  ) {
    this.#newestSecret = initialSecret;
    this.#lastOfferedSecret = initialSecret;
    this.#lastAcceptedSecret = initialSecret;
  }

  /** The last valid content of the files. */
  get newest(): Secret {
    return this.#newestSecret;
  }

  /** The secret that was used in the latest login attempt. */
  get offered(): Secret {
    return this.#lastOfferedSecret;
  }

  /**
   * Reads the files.
   *
   * @returns True if they have a new, valid secret.
   */
  refresh(): boolean {
    try {
      const secret = this.read();
      this.problem = undefined;
      if (isDeepStrictEqual(secret, this.#newestSecret)) return false;
      this.#newestSecret = secret;
      this.#attemptCount = 0;
      return true;
    } catch (error) {
      this.problem = messageOf(error);
      return false;
    }
  }

  /**
   * Returns the secret to use in the next login attempt. The first attempt uses the newest secret. The second
   * uses the last accepted secret, because the brokers may not know the newest secret yet.
   */
  offer(): Secret {
    this.refresh();
    // From the third attempt on, the choice is random. Brokers are tried round-robin, so with strictly
    // alternating secrets each broker might always get the secret that it refuses.
    const usesNewestSecret = this.#attemptCount < 2 ? this.#attemptCount === 0 : Math.random() < 0.5;
    this.#attemptCount += 1;
    this.#lastOfferedSecret = usesNewestSecret ? this.#newestSecret : this.#lastAcceptedSecret;
    return this.#lastOfferedSecret;
  }

  /** Records that the last attempt has succeeded. */
  accept(): void {
    this.#lastAcceptedSecret = this.#lastOfferedSecret;
    this.#attemptCount = 0;
  }
}
