import { isDeepStrictEqual } from "node:util";
import { messageOf } from "@quorate/base";

/**
 * A secret that is read from files which may be rotated. Each attempt to connect reads them again. Nothing
 * watches them: a broker closes a connection whose secret is no longer valid, and closing it earlier would
 * only fail more requests.
 */
export class RotatingSecret<Secret> {
  /** Why the files couldn't be used at the last reading. */
  problem: string | undefined;
  #newest: Secret;
  #offered: Secret;
  #accepted: Secret;
  /** The attempts since the last success or change. */
  #attempts = 0;

  /** @param read Throws if the files are missing or invalid, as they may be during a renewal. */
  constructor(
    first: Secret,
    private readonly read: () => Secret,
  ) {
    this.#newest = first;
    this.#offered = first;
    this.#accepted = first;
  }

  /** The last valid content of the files. */
  get newest(): Secret {
    return this.#newest;
  }

  /** The secret of the last attempt. */
  get offered(): Secret {
    return this.#offered;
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
      if (isDeepStrictEqual(secret, this.#newest)) return false;
      this.#newest = secret;
      this.#attempts = 0;
      return true;
    } catch (error) {
      this.problem = messageOf(error);
      return false;
    }
  }

  /**
   * Returns the secret for an attempt: first the newest, then the last accepted one, because the brokers may
   * not know the newest yet.
   */
  offer(): Secret {
    this.refresh();
    // Brokers are tried round-robin. If secrets were too, each broker might always get the one that it
    // refuses.
    const takesNewest = this.#attempts < 2 ? this.#attempts === 0 : Math.random() < 0.5;
    this.#attempts += 1;
    this.#offered = takesNewest ? this.#newest : this.#accepted;
    return this.#offered;
  }

  /** Records that the last attempt has succeeded. */
  accept(): void {
    this.#accepted = this.#offered;
    this.#attempts = 0;
  }
}
