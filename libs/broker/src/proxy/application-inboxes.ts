import type { ClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { inboxTokenOf, type BrokerLogin } from "../config/broker-users";

/**
 * Matches a lowercase field name. The broker ignores the case of field names. So with `NKEY` beside `nkey`,
 * it would check another user than the one found here.
 */
const LOWERCASE_FIELD = /^[a-z_]+$/;

/**
 * Finds the inbox prefix of the application that a login names. Only the broker can check whether its secret
 * is right.
 */
export class ApplicationInboxes {
  readonly #byKey = new Map<unknown, string>();
  readonly #byUser = new Map<unknown, string>();

  constructor(
    private readonly cluster: ClusterName,
    logins: readonly BrokerLogin[],
  ) {
    this.replace(logins);
  }

  /** @param logins Users of the broker. Those without the role `client` are left out. */
  replace(logins: readonly BrokerLogin[]): void {
    this.#byKey.clear();
    this.#byUser.clear();
    for (const login of logins.filter(({ roles }) => roles.includes("client"))) {
      const prefix = `${new Subjects(this.cluster).inbox(inboxTokenOf(login))}.`;
      if ("user" in login) this.#byUser.set(login.user, prefix);
      else this.#byKey.set(login.publicKey, prefix);
    }
  }

  /**
   * @param login The fields of a `CONNECT` line.
   * @returns The prefix of the application's inboxes. `undefined` if the broker might take the client for any
   *   other user.
   */
  findInboxPrefix(login: Readonly<Record<string, unknown>>): string | undefined {
    const { nkey, user, jwt, auth_token: token } = login;
    const isUnambiguous =
      Object.keys(login).every((name) => LOWERCASE_FIELD.test(name)) &&
      [nkey, user, jwt, token].filter(Boolean).length === 1;
    return isUnambiguous ? (this.#byKey.get(nkey) ?? this.#byUser.get(user)) : undefined;
  }
}
