import { createHmac, timingSafeEqual } from "node:crypto";
import type { AuthState, User } from "@quorate/auth";

/**
 * The lifetime of a health token. A health token is a restricted token for times without a leader, when
 * nobody can confirm that a password is still valid. It is based on the last known users. It only allows
 * reading the members' health, and lets root start a failover.
 */

const HEALTH_TOKEN_TTL_MS = 3_600_000;
/** The form of a health token: `health.<user name in base64url>.<expiry time>.<signature>`. */
const TOKEN_PATTERN = /^health\.([\w-]*)\.(\d{1,16})\.[\w-]{43}$/;

/**
 * Issues a health token: a restricted token for use while the cluster has no leader.
 *
 * @param now Wall-clock time in milliseconds, because another gateway may have to verify the token.
 */
export function healthToken(state: AuthState, user: User, now: number): string {
  return signToken(state, user, now + HEALTH_TOKEN_TTL_MS);
}

/**
 * Verifies a health token and returns its user, or `undefined` if it is of another kind, forged or expired.
 */
export function userOfHealthToken(state: AuthState, token: string, now: number): string | undefined {
  const [, encodedUserName = "", expiresAt] = TOKEN_PATTERN.exec(token) ?? [];
  const user = state.users.get(Buffer.from(encodedUserName, "base64url").toString());
  if (expiresAt === undefined || Number(expiresAt) < now || !user?.passwordHash) return undefined;
  const givenToken = Buffer.from(token);
  const expectedToken = Buffer.from(signToken(state, user, Number(expiresAt)));
  return givenToken.length === expectedToken.length && timingSafeEqual(givenToken, expectedToken)
    ? user.name
    : undefined;
}

/**
 * Builds and signs a health token. The signing secret also includes the user's password hash, because a
 * restored cluster has no token key until its first login.
 */
function signToken({ tokenKey }: AuthState, { name, passwordHash }: User, expiresAt: number): string {
  const payload = `health.${Buffer.from(name).toString("base64url")}.${expiresAt}`;
  return `${payload}.${createHmac("sha256", `${tokenKey} ${passwordHash}`).update(payload).digest("base64url")}`;
}
