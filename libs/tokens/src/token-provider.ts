import { randomBytes } from "node:crypto";
import type { AuthState, Caller, User, AccessControl, AccessErrorCode } from "@quorate/auth";
import { hexId, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

/** The cluster whose tokens a process checks. */
export interface TokenCluster {
  /** 0 until a member has told it. */
  readonly id: () => bigint;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
}

export interface TokenDependencies {
  /** Wall-clock time in milliseconds, because a token may come back to another gateway. */
  readonly now: () => number;
  /** Missing in tests of a single process. */
  readonly cluster?: TokenCluster;
  readonly logger?: Pick<Logger, "warn"> | undefined;
}

/** Returns the cluster's id as its tokens have it. */
export function clusterInTokens({ cluster }: Pick<TokenDependencies, "cluster">): string {
  return hexId(cluster?.id() ?? 0n);
}

/** A new token, or why there can't be one: this process has only the key that checks. */
export type IssuedToken = { readonly token: string } | "check-only-key";

/** Issues and checks the tokens of logged-in users. */
export interface TokenProvider {
  /** @param options.isSession The token ends once no gateway or fan-out remembers a use of it, as after a restart of all. Any other
   * token then stays valid for its TTL from the time of its issue. */
  issue(
    state: AuthState,
    user: Pick<User, "name" | "since">,
    options?: { readonly isSession: boolean },
  ): IssuedToken;
  /** Ends a token at all gateways and fan-outs, if its kind allows that. @returns False if it is none of this cluster's. */
  end?(state: AuthState, token: string): boolean;
  /** Returns who the token belongs to; `undefined` if it is false or has ended. */
  callerOf(state: AuthState, token: string): Caller | undefined;
  /** Begins the work in the background: exchanging the uses of simple tokens with other services, or following key files. */
  start?(): Subscription;
}

const TOKEN_KEY_BYTES = 32;

/** Returns a new key for the tokens of a cluster, in hexadecimal. */
export function drawTokenKey(): string {
  return randomBytes(TOKEN_KEY_BYTES).toString("hex");
}

/** Returns the token of an authorization header, with or without "Bearer", as in etcd. */
export function tokenOf(authorization: string | undefined): string | undefined {
  const token = authorization?.replace(/^Bearer /, "");
  return token === "" ? undefined : token;
}

const NOBODY: Caller = { user: "", revision: undefined, since: undefined };

/**
 * Returns who sent a request while authentication is on, or why the token is refused.
 *
 * @param certifiedName The common name in the caller's certificate: the user who calls without a token.
 */
export function callerOfToken(
  { access, tokens }: { readonly access: AccessControl; readonly tokens: TokenProvider },
  token: string | undefined,
  certifiedName?: string,
): Caller | AccessErrorCode {
  if (token === undefined) return certifiedName === undefined ? NOBODY : { ...NOBODY, user: certifiedName };
  const caller = tokens.callerOf(access.state, token);
  if (caller === undefined) return "invalid-auth-token";
  const code = access.refusalOfUser(caller)?.code;
  // As in etcd, the tokens of a deleted user are false.
  return code === "user-not-found" ? "invalid-auth-token" : (code ?? caller);
}
