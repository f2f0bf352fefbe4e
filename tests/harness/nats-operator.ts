import { nkeys } from "nats";

interface KeyPair {
  getPublicKey(): string;
  getSeed(): Uint8Array;
  sign(data: Uint8Array): Uint8Array;
}

const keys = nkeys as Readonly<Record<"createOperator" | "createAccount" | "createUser", () => KeyPair>>;
const UNLIMITED = { subs: -1, data: -1, payload: -1 };

export interface UserClaims {
  /** Default: a new one. */
  readonly key?: KeyPair;
  /** In seconds since 1970. Default: never. */
  readonly expiresAt?: number;
  /** Default: all subjects. */
  readonly permissions?: Partial<Record<"pub" | "sub", Partial<Record<"allow" | "deny", readonly string[]>>>>;
  readonly tags?: readonly string[];
}

export interface IssuedUser {
  readonly publicKey: string;
  readonly key: KeyPair;
  /** The content of its creds file. */
  readonly creds: string;
}

/** Signs accounts and users, as `nsc` does. */
export class NatsOperator {
  readonly #key = keys.createOperator();
  readonly #accounts = new Map<string, KeyPair>();
  readonly #revocations: Record<string, number> = {};

  /** Returns a new user of the account, or with `key` a renewed one. */
  user(account: string, claims: UserClaims = {}): IssuedUser {
    const { key = keys.createUser(), expiresAt, permissions, tags } = claims;
    const nats = { type: "user", ...UNLIMITED, ...permissions, tags };
    const jwt = signJwt(this.#account(account), key.getPublicKey(), nats, expiresAt);
    const block = (title: string, text: string): string =>
      `-----BEGIN ${title}-----\n${text}\n------END ${title}------\n\n`;
    const creds =
      block("NATS USER JWT", jwt) + block("USER NKEY SEED", Buffer.from(key.getSeed()).toString());
    return { publicKey: key.getPublicKey(), key, creds };
  }

  /** Revokes a user in the configurations that are made from now on. */
  revoke({ publicKey }: IssuedUser): void {
    this.#revocations[publicKey] = Math.ceil(Date.now() / 1000);
  }

  /**
   * Returns the brokers' configuration.
   *
   * @param streams Private exports and their imports: FROM, TO and the subject.
   */
  configuration(streams: readonly (readonly string[])[] = []): string {
    const accounts = [...this.#accounts].map(([name, key]) => {
      const exports = streams
        .filter(([from]) => from === name)
        .map(([, , subject]) => ({ subject, type: "stream", token_req: true }));
      const imports = streams
        .filter(([, to]) => to === name)
        .map(([from = "", , subject]) => ({
          subject,
          type: "stream",
          account: this.#account(from).getPublicKey(),
          token: signJwt(this.#account(from), key.getPublicKey(), {
            type: "activation",
            kind: "stream",
            subject,
          }),
        }));
      const limits = { ...UNLIMITED, imports: -1, exports: -1, conn: -1, leaf: -1, wildcards: true };
      return `${key.getPublicKey()}: "${signJwt(this.#key, key.getPublicKey(), { type: "account", limits, exports, imports, revocations: this.#revocations })}"`;
    });
    const operator = signJwt(this.#key, this.#key.getPublicKey(), { type: "operator" });
    return `operator: "${operator}"\nresolver: MEMORY\nresolver_preload {\n${accounts.join("\n")}\n}\n`;
  }

  #account(name: string): KeyPair {
    if (!this.#accounts.has(name)) this.#accounts.set(name, keys.createAccount());
    return this.#accounts.get(name)!;
  }
}

function signJwt(issuer: KeyPair, sub: string, nats: object, exp?: number): string {
  const claims = {
    iat: Math.floor(Date.now() / 1000),
    iss: issuer.getPublicKey(),
    sub,
    exp,
    nats: { ...nats, version: 2 },
  };
  const text = [{ typ: "JWT", alg: "ed25519-nkey" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  return `${text}.${Buffer.from(issuer.sign(Buffer.from(text))).toString("base64url")}`;
}
