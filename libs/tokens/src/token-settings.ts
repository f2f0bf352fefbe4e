import { integer, matching, type BrokenRule } from "@quorate/options";
import { JwtTokens, parseJwtSettings, TokenSettingsError, UnreadableKeyError } from "./jwt-tokens";
import { RotatingJwtTokens } from "./rotating-jwt-tokens";
import { SimpleTokens } from "./simple-tokens";
import type { TokenDependencies, TokenProvider } from "./token-provider";

const TTL_SECONDS_MAX = 2_000_000;

/**
 * The settings of services that verify tokens. All gateways and fan-outs of a cluster need the same values.
 */
export const TOKEN_SETTINGS = {
  authToken: {
    schema: matching(/simple|jwt,.+/, "simple, or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m"),
    description:
      "Tokens of users who have logged in: simple ones, or JSON Web Tokens with this method, these files and this lifetime",
    default: "simple",
  },
  tokenTtlMs: {
    flag: "auth-token-ttl",
    schema: integer(1, TTL_SECONDS_MAX).transform((seconds) => 1000 * seconds),
    description: "How long a simple token stays valid after its last use",
    unit: "s",
    default: 300,
  },
} as const;

/** Validates the token settings. Returns one message for each setting that can't be used. */
export function checkTokenSettings({ authToken }: { readonly authToken: string }): BrokenRule[] {
  if (authToken === "simple") return [];
  try {
    new JwtTokens(parseJwtSettings(authToken));
    return [];
  } catch (error) {
    if (error instanceof UnreadableKeyError) return [{ allowed: error.message, isTransient: true }];
    if (error instanceof TokenSettingsError) return [error.message];
    throw error;
  }
}

/** @throws {TokenSettingsError} A JWT key can't be used. */
export function newTokenProvider(
  { authToken, tokenTtlMs }: { readonly authToken: string; readonly tokenTtlMs: number },
  dependencies: TokenDependencies,
): TokenProvider {
  return authToken === "simple"
    ? new SimpleTokens({ ttlMs: tokenTtlMs }, dependencies)
    : new RotatingJwtTokens(authToken, dependencies);
}
