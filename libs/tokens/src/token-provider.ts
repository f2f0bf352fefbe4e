import { randomBytes } from "node:crypto";
import type { AuthState, Caller, User, AccessControl, AccessErrorCode } from "@quorate/auth";
import { hexId, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

/** The cluster whose tokens a process checks. */
export interface TokenCluster {
  /** Returns the cluster id, or 0 until a member has reported it. */
  readonly id: () => bigint;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
}

export interface TokenDependencies {
  /**
   * Returns the wall-clock time in milliseconds. A monotonic clock wouldn't do, because a token may be
   * presented to a different gateway than the one that issued it.
   */
  readonly now: () => number;
  /** The connection to the cluster's other processes. Missing in tests of a single process. */
  readonly cluster?: TokenCluster;
  readonly logger?: Pick<Logger, "warn"> | undefined;
}

/** Returns the cluster id in the form that tokens contain. */
export function formatClusterId({ cluster }: Pick<TokenDependencies, "cluster">): string {
  return hexId(cluster?.id() ?? 0n);
}

/**
 * A new token, or "check-only-key" if this process has only the key that verifies tokens, and can't issue
 * any.
 */
export type IssuedToken = { readonly token: string } | "check-only-key";

/** Issues and checks the tokens of logged-in users. */
export interface TokenProvider {
  /**
   * Issues a token for a user.
   *
   * @param options.isSession If true, the token expires once no gateway or fan-out remembers a use of it, as
   *   after all of them have restarted. In that case an ordinary token stays valid for its TTL, counted from
   *   its issue time.
   */
  issue(
    state: AuthState,
    user: Pick<User, "name" | "since">,
    options?: { readonly isSession: boolean },
  ): IssuedToken;
  /**
   * Revokes a token at all gateways and fan-outs. Not every kind of token supports that.
   *
   * @returns False if the token is not from this cluster.
   */
  revoke?(state: AuthState, token: string): boolean;
  /** Returns the token's user, or `undefined` if the token is invalid, has expired or was revoked. */
  callerOf(state: AuthState, token: string): Caller | undefined;
  /**
   * Starts the provider's background work. For simple tokens, that is exchanging their last-use times with
   * other services. For JWTs, it is watching the key files.
   */
  start?(): Subscription;
}

const TOKEN_KEY_BYTES = 32;

/** Generates a random key for signing the tokens of a cluster, in hexadecimal. */
export function generateTokenKey(): string {
  return randomBytes(TOKEN_KEY_BYTES).toString("hex");
}

/** Returns the token of an authorization header, with or without "Bearer", as in etcd. */
export function parseAuthorization(authorization: string | undefined): string | undefined {
  const token = authorization?.replace(/^Bearer /, "");
  return token === "" ? undefined : token;
}

const ANONYMOUS: Caller = { user: "", revision: undefined, since: undefined };

/**
 * Identifies the user who sent a request, when authentication is enabled. Returns an error code if the token
 * is refused.
 *
 * @param commonName The common name in the client certificate. It names the user if there is no token.
 */
export function authenticateCaller(
  { access, tokens }: { readonly access: AccessControl; readonly tokens: TokenProvider },
  token: string | undefined,
  commonName?: string,
): Caller | AccessErrorCode {
  if (token === undefined) return commonName === undefined ? ANONYMOUS : { ...ANONYMOUS, user: commonName };
  const caller = tokens.callerOf(access.state, token);
  if (caller === undefined) return "invalid-auth-token";
  const code = access.checkUser(caller)?.code;
  // As in etcd, the tokens of a deleted user are invalid.
  return code === "user-not-found" ? "invalid-auth-token" : (code ?? caller);
}
