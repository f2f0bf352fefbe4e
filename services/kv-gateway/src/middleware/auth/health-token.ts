import { createHmac, timingSafeEqual } from "node:crypto";
import type { AuthState, User } from "@quorate/auth";

/*
 * Without a leader, nobody can confirm that a password is still valid. A login that asks for it then gets a token by the last known users.
 * That token only tells how the members are doing, and lets root order a failover.
 */

const LIFE_MS = 3_600_000;
const TOKEN = /^health\.([\w-]*)\.(\d{1,16})\.[\w-]{43}$/;

/** @param now Wall-clock time in milliseconds, because the token may come back to another gateway. */
export function healthToken(state: AuthState, user: User, now: number): string {
  return signed(state, user, now + LIFE_MS);
}

/** Returns whose token this is. `undefined`: it is of another kind, false, or has ended. */
export function userOfHealthToken(state: AuthState, token: string, now: number): string | undefined {
  const [, name = "", endsAt] = TOKEN.exec(token) ?? [];
  const user = state.users.get(Buffer.from(name, "base64url").toString());
  if (endsAt === undefined || Number(endsAt) < now || !user?.passwordHash) return undefined;
  const given = Buffer.from(token);
  const right = Buffer.from(signed(state, user, Number(endsAt)));
  return given.length === right.length && timingSafeEqual(given, right) ? user.name : undefined;
}

/** A restored cluster has no key before its first login. The hash of the password is a secret then, too. */
function signed({ tokenKey }: AuthState, { name, passwordHash }: User, endsAt: number): string {
  const claim = `health.${Buffer.from(name).toString("base64url")}.${endsAt}`;
  return `${claim}.${createHmac("sha256", `${tokenKey} ${passwordHash}`).update(claim).digest("base64url")}`;
}
