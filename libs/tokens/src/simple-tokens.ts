import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { AuthState, Caller, User } from "@quorate/auth";
import type { Subscription } from "@quorate/transport";
import { formatClusterId, type TokenDependencies, type TokenProvider } from "./token-provider";
import { TokenUses } from "./token-uses";

export interface SimpleTokensOptions {
  /** A token expires when it has not been used for this long. */
  readonly ttlMs: number;
}

/** How many verified tokens are cached. The oldest are evicted first. */
const VERIFIED_CACHE_SIZE = 100_000;
/** A token's use is recorded at most this many times per TTL. */
const RECORDED_USES_PER_TTL = 100;
/** The minimum interval between two recorded uses of a token. */
const USE_INTERVAL_MS_MIN = 100;
const TOKEN_ID_LENGTH = 22;

/**
 * The cache entry of a token with a valid signature. Verifying the signature for each request would take a
 * third of the gateway's time.
 */
interface VerifiedToken {
  readonly caller: Caller;
  /** The key with which the signature was verified. */
  readonly tokenKey: string;
  /** A hash that identifies the token in messages to other processes. */
  readonly id: string;
  readonly issuedAt: number;
}

/**
 * Issues and checks tokens:
 *
 *   user (base64url) . time of issue (base 36) . `since` of the user (base 36) - cluster id (hex) . HMAC-SHA-256 (base64url)
 *
 * The key is replicated with the users, so every gateway accepts the tokens of all others, also after a
 * restart. etcd's simple tokens are known only to the members that were up when they were issued.
 */
export class SimpleTokens implements TokenProvider {
  readonly #verifiedTokenCache = new Map<string, VerifiedToken>();
  readonly #uses: TokenUses;

  constructor(
    private readonly options: SimpleTokensOptions,
    private readonly dependencies: TokenDependencies,
  ) {
    this.#uses = new TokenUses(options, dependencies);
  }

  issue(
    { tokenKey }: AuthState,
    { name, since }: Pick<User, "name" | "since">,
    { isSession } = { isSession: false },
  ): { readonly token: string } {
    const issuedAt = this.dependencies.now();
    // A session token is valid only while some process remembers a use of it. So it gets a negative issue
    // time, which makes it count as expired at any process that has no record of its use.
    const encodedIssueTime = isSession ? -issuedAt : issuedAt;
    const claims = [
      Buffer.from(name).toString("base64url"),
      encodedIssueTime.toString(36),
      since.toString(36),
    ];
    const signedText = `${claims.join(".")}-${formatClusterId(this.dependencies)}`;
    const signature = signatureOf(tokenKey, signedText);
    // Other processes are told the token's age. The issue time in the token comes from this machine's clock,
    // whereas the age doesn't depend on synchronized clocks.
    this.#uses.recordIssue(tokenIdOf(signature), issuedAt);
    return { token: `${signedText}.${signature.toString("base64url")}` };
  }

  /**
   * Returns the token's user, or `undefined` if the token is not from this cluster, has expired or was
   * revoked.
   */
  callerOf({ tokenKey }: AuthState, token: string): Caller | undefined {
    const cached = this.#verifiedTokenCache.get(token);
    const verifiedToken = cached?.tokenKey === tokenKey ? cached : this.#verify(tokenKey, token);
    if (verifiedToken === undefined || this.#uses.isRevoked(verifiedToken.id)) return undefined;
    const { ttlMs } = this.options;
    const now = this.dependencies.now();
    const unusedMs = now - (this.#uses.lastUsedAt(verifiedToken.id) ?? verifiedToken.issuedAt);
    if (unusedMs > ttlMs) return undefined;
    if (unusedMs >= Math.max(USE_INTERVAL_MS_MIN, ttlMs / RECORDED_USES_PER_TTL))
      this.#uses.recordUse(verifiedToken.id, now);
    return verifiedToken.caller;
  }

  revoke({ tokenKey }: AuthState, token: string): boolean {
    const verifiedToken = this.#verify(tokenKey, token);
    if (verifiedToken !== undefined) this.#uses.revoke(verifiedToken.id);
    return verifiedToken !== undefined;
  }

  start(): Subscription {
    return this.#uses.startGossip();
  }

  #verify(tokenKey: string, token: string): VerifiedToken | undefined {
    const verifiedToken = verifyToken(tokenKey, formatClusterId(this.dependencies), token);
    if (verifiedToken === undefined) return undefined;
    this.#verifiedTokenCache.set(token, verifiedToken);
    if (this.#verifiedTokenCache.size > VERIFIED_CACHE_SIZE)
      this.#verifiedTokenCache.delete(this.#verifiedTokenCache.keys().next().value!);
    return verifiedToken;
  }
}

/** Parses a token, and verifies its signature and its cluster. */
function verifyToken(tokenKey: string, ownClusterId: string, token: string): VerifiedToken | undefined {
  const signatureSeparator = token.lastIndexOf(".");
  const [user, issuedAt, sinceAndCluster, ...extraParts] = token.slice(0, signatureSeparator).split(".");
  if (
    tokenKey === "" ||
    user === undefined ||
    issuedAt === undefined ||
    sinceAndCluster === undefined ||
    extraParts.length > 0
  )
    return undefined;
  const [since = "", cluster] = sinceAndCluster.split("-");
  if (cluster !== ownClusterId) return undefined;
  const signature = Buffer.from(token.slice(signatureSeparator + 1), "base64url");
  const expectedSignature = signatureOf(tokenKey, token.slice(0, signatureSeparator));
  if (signature.length !== expectedSignature.length || !timingSafeEqual(signature, expectedSignature))
    return undefined;
  const caller: Caller = {
    user: Buffer.from(user, "base64url").toString(),
    revision: undefined,
    since: parseInt(since, 36),
  };
  return { caller, tokenKey, id: tokenIdOf(expectedSignature), issuedAt: parseInt(issuedAt, 36) };
}

function tokenIdOf(signature: Buffer): string {
  return createHash("sha256").update(signature).digest("base64url").slice(0, TOKEN_ID_LENGTH);
}

function signatureOf(key: string, text: string): Buffer {
  return createHmac("sha256", Buffer.from(key, "hex")).update(text).digest();
}
