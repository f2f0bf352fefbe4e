import type { ClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { inboxTokenOf, type BrokerLogin } from "../config/broker-users";

/**
 * Matches a lowercase field name of a CONNECT line. The broker ignores the case of field names. So if a
 * client sent both `NKEY` and `nkey`, the broker could authenticate a different user than the proxy assumes.
 */
const LOWERCASE_FIELD = /^[a-z_]+$/;

/**
 * Finds the inbox prefix of the application that a CONNECT line names. This class doesn't authenticate the
 * application: only the broker checks the secret.
 */
export class ApplicationInboxes {
  readonly #prefixesByPublicKey = new Map<unknown, string>();
  readonly #prefixesByUser = new Map<unknown, string>();

  constructor(
    private readonly cluster: ClusterName,
    logins: readonly BrokerLogin[],
  ) {
    this.replace(logins);
  }

  /** Replaces the known applications. Logins without the role `client` are ignored. */
  replace(logins: readonly BrokerLogin[]): void {
    this.#prefixesByPublicKey.clear();
    this.#prefixesByUser.clear();
    for (const login of logins.filter(({ roles }) => roles.includes("client"))) {
      const prefix = `${new Subjects(this.cluster).inbox(inboxTokenOf(login))}.`;
      if ("user" in login) this.#prefixesByUser.set(login.user, prefix);
      else this.#prefixesByPublicKey.set(login.publicKey, prefix);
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
    return isUnambiguous
      ? (this.#prefixesByPublicKey.get(nkey) ?? this.#prefixesByUser.get(user))
      : undefined;
  }
}
