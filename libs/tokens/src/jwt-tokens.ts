import { createHash, createPublicKey } from "node:crypto";
import { messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import type { AuthState, Caller, User } from "@quorate/auth";
import { createSigner, createVerifier, type Algorithm } from "fast-jwt";
import { parseDurationMs } from "@quorate/options";
import {
  formatClusterId,
  type IssuedToken,
  type TokenDependencies,
  type TokenProvider,
} from "./token-provider";

/** The value of `--auth-token` can't be used. */
export class TokenSettingsError extends Error {
  override readonly name = "TokenSettingsError";
}

/**
 * A key file can't be read. The error may be transient: a mount or a secrets agent may deliver the file
 * later.
 */
export class UnreadableKeyError extends TokenSettingsError {}

/** The parsed JWT settings of `--auth-token`, which has etcd's syntax. */
export interface JwtSettings {
  /** The paths of the key files. */
  readonly paths: readonly string[];
  readonly algorithm: Algorithm;
  readonly ttlMs: number;
  /** The key that signs new tokens. `undefined` if this process only verifies tokens. */
  readonly signingKey: Buffer | undefined;
  readonly verificationKey: Buffer | string;
}

const ALGORITHMS: readonly string[] = [
  ...["HS", "RS", "PS", "ES"].flatMap((family) => [256, 384, 512].map((bits) => `${family}${bits}`)),
  "EdDSA",
];
const AUTH_TOKEN_FIELDS: readonly string[] = ["sign-method", "priv-key", "pub-key", "ttl"];
const DEFAULT_TTL = "5m";
/**
 * How many verified tokens are cached until they expire. Verifying a signature takes longer than a whole
 * request.
 */
const VERIFIED_CACHE_SIZE = 10_000;
/** The lifetime of the test token that checks whether the two keys match. */
const TEST_TOKEN_TTL_MS = 60_000;
/** How many hexadecimal digits of the token key's hash go into the JWT claim `cluster`. */
const KEY_HASH_CHARACTERS = 16;

/**
 * Reads `jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m`.
 *
 * @throws {TokenSettingsError}
 */
export function parseJwtSettings(authTokenFlagValue: string, read?: (path: string) => Buffer): JwtSettings {
  const fields = new Map(
    authTokenFlagValue
      .split(",")
      .slice(1)
      .map((field): [string, string] => {
        const [name, ...value] = field.split("=");
        if (!AUTH_TOKEN_FIELDS.includes(name!) || value.length === 0)
          throw new TokenSettingsError(
            `--auth-token: "${field}" is none of ${AUTH_TOKEN_FIELDS.join("=, ")}=`,
          );
        return [name!, value.join("=")];
      }),
  );
  const algorithm = fields.get("sign-method") ?? "";
  if (!ALGORITHMS.includes(algorithm))
    throw new TokenSettingsError(`--auth-token: sign-method must be one of ${ALGORITHMS.join(", ")}`);
  const ttl = fields.get("ttl") ?? DEFAULT_TTL;
  const ttlMs = parseDurationMs(ttl);
  if (ttlMs === undefined || ttlMs <= 0)
    throw new TokenSettingsError(`--auth-token: ttl "${ttl}" is not a time such as 5m`);
  const [privateKey, publicKey] = ["priv-key", "pub-key"].map((name) =>
    readKeyFile(name, fields.get(name), read),
  );
  const paths = ["priv-key", "pub-key"].flatMap((name) => fields.get(name) ?? []);
  const isSymmetric = algorithm.startsWith("HS");
  const signingKey = privateKey ?? (isSymmetric ? publicKey : undefined);
  const verificationKey = isSymmetric ? signingKey : (publicKey ?? derivePublicKey(privateKey));
  if (verificationKey === undefined)
    throw new TokenSettingsError("--auth-token: jwt needs priv-key or pub-key");
  return { paths, algorithm: algorithm as Algorithm, ttlMs, signingKey, verificationKey };
}

/**
 * Issues and verifies JSON Web Tokens. As in etcd, each change of users or roles invalidates all issued
 * tokens.
 *
 * Copies of a cluster often get the same key files, so the JWT claim `cluster` names the issuing cluster. A
 * token without that claim is accepted too, because programs that sign their own tokens don't write the
 * claim.
 */
export class JwtTokens implements TokenProvider {
  readonly #sign: ((claims: object) => string) | undefined;
  readonly #verify: (token: string) => unknown;
  #cachedTokenKeyHash = { tokenKey: "", hash: "" };

  /**
   * @throws {TokenSettingsError} A key doesn't suit the signing algorithm, or the public and private keys
   *   don't match.
   */
  constructor(
    { algorithm, ttlMs, signingKey, verificationKey }: JwtSettings,
    private readonly dependencies: Pick<TokenDependencies, "cluster"> = {},
  ) {
    let testToken: string | undefined;
    try {
      testToken =
        signingKey && createSigner({ key: signingKey, algorithm, expiresIn: TEST_TOKEN_TTL_MS })({});
      this.#sign =
        signingKey && createSigner({ key: signingKey, algorithm, expiresIn: ttlMs, noTimestamp: false });
      this.#verify = createVerifier({
        key: verificationKey,
        algorithms: [algorithm],
        requiredClaims: ["exp"],
        cache: VERIFIED_CACHE_SIZE,
      });
    } catch (error) {
      throw new TokenSettingsError(`--auth-token: the key is none for ${algorithm}: ${messageOf(error)}`);
    }
    if (testToken !== undefined && this.#verifiedClaims(testToken) === undefined)
      throw new TokenSettingsError(
        "--auth-token: pub-key doesn't belong to priv-key, so nobody could log in. Give its public key, or leave pub-key out",
      );
  }

  issue(state: AuthState, { name }: Pick<User, "name">): IssuedToken {
    if (this.#sign === undefined) return "check-only-key";
    return {
      token: this.#sign({ username: name, revision: state.revision, cluster: this.#clusterClaim(state) }),
    };
  }

  callerOf(state: AuthState, token: string): Caller | undefined {
    const { username, revision, cluster } = this.#verifiedClaims(token) ?? {};
    if (typeof username !== "string" || typeof revision !== "number") return undefined;
    if (cluster !== undefined && cluster !== this.#clusterClaim(state)) return undefined;
    return { user: username, revision, since: undefined };
  }

  #verifiedClaims(token: string): Readonly<Record<string, unknown>> | undefined {
    try {
      return this.#verify(token) as Record<string, unknown>;
    } catch {
      return undefined;
    }
  }

  /**
   * Returns the value of the JWT claim `cluster`, which starts with the cluster id. Clusters that were
   * bootstrapped with the same flags have the same id. So the value also contains a hash of the cluster's
   * token key (its random key for signing simple tokens).
   */
  #clusterClaim({ tokenKey }: AuthState): string {
    if (this.#cachedTokenKeyHash.tokenKey !== tokenKey) {
      const hash = createHash("sha256").update(tokenKey).digest("hex").slice(0, KEY_HASH_CHARACTERS);
      this.#cachedTokenKeyHash = { tokenKey, hash };
    }
    return `${formatClusterId(this.dependencies)}-${this.#cachedTokenKeyHash.hash}`;
  }
}

function readKeyFile(
  field: string,
  path: string | undefined,
  read?: (path: string) => Buffer,
): Buffer | undefined {
  if (path === undefined) return undefined;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    return read?.(path) ?? readSmallFile(path);
  } catch (error) {
    throw new UnreadableKeyError(`--auth-token: cannot read ${field}: ${messageOf(error)}`);
  }
}

function derivePublicKey(privateKey: Buffer | undefined): string | undefined {
  if (privateKey === undefined) return undefined;
  try {
    return createPublicKey(privateKey).export({ type: "spki", format: "pem" }).toString();
  } catch (error) {
    throw new TokenSettingsError(`--auth-token: priv-key is no private key: ${messageOf(error)}`);
  }
}
