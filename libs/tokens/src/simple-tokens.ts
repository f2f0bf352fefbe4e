import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { AuthState, Caller, User } from "@quorate/auth";
import type { Subscription } from "@quorate/transport";
import { clusterInTokens, type TokenDependencies, type TokenProvider } from "./token-provider";
import { TokenUses } from "./token-uses";

export interface SimpleTokensOptions {
  /** A token ends when nobody has used it for this time. */
  readonly ttlMs: number;
}

/** Checked tokens that are remembered. The oldest are forgotten first. */
const VERIFIED_MAX = 100_000;
/** A token's use is noted at most this often in each TTL, and at most once in `USE_MS_MIN`. */
const USES_PER_TTL = 100;
const USE_MS_MIN = 100;
const ID_CHARACTERS = 22;

/** A token whose signature was right. To check it again for each request would take a third of the gateway's time. */
interface VerifiedToken {
  readonly caller: Caller;
  /** The key of the signature. */
  readonly tokenKey: string;
  /** Stands for the token in messages to other processes. */
  readonly id: string;
  readonly issuedAt: number;
}

/**
 * Issues and checks tokens:
 *
 *   user (base64url) . time of issue (base 36) . `since` of the user (base 36) - cluster id (hex) . HMAC-SHA-256 (base64url)
 *
 * The key is replicated with the users, so every gateway takes the tokens of all others, also after a restart. etcd's simple tokens are
 * known only to the members that were up when they were issued.
 */
export class SimpleTokens implements TokenProvider {
  readonly #verified = new Map<string, VerifiedToken>();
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
    // With a negative time of issue, the token has expired for every process that remembers no use of it.
    const claimedAt = isSession ? -issuedAt : issuedAt;
    const claims = [Buffer.from(name).toString("base64url"), claimedAt.toString(36), since.toString(36)];
    const text = `${claims.join(".")}-${clusterInTokens(this.dependencies)}`;
    const signature = signatureOf(tokenKey, text);
    // The time of issue is by this machine's clock. The others learn the token's age, which holds on any clock.
    this.#uses.noteIssue(idOf(signature), issuedAt);
    return { token: `${text}.${signature.toString("base64url")}` };
  }

  /** Returns who the token belongs to; `undefined` if it is none of this cluster's, or has ended. */
  callerOf({ tokenKey }: AuthState, token: string): Caller | undefined {
    const known = this.#verified.get(token);
    const verified = known?.tokenKey === tokenKey ? known : this.#verify(tokenKey, token);
    if (verified === undefined || this.#uses.hasEnded(verified.id)) return undefined;
    const { ttlMs } = this.options;
    const now = this.dependencies.now();
    const unusedMs = now - (this.#uses.lastOf(verified.id) ?? verified.issuedAt);
    if (unusedMs > ttlMs) return undefined;
    if (unusedMs >= Math.max(USE_MS_MIN, ttlMs / USES_PER_TTL)) this.#uses.note(verified.id, now);
    return verified.caller;
  }

  end({ tokenKey }: AuthState, token: string): boolean {
    const verified = this.#verify(tokenKey, token);
    if (verified !== undefined) this.#uses.end(verified.id);
    return verified !== undefined;
  }

  start(): Subscription {
    return this.#uses.share();
  }

  #verify(tokenKey: string, token: string): VerifiedToken | undefined {
    const verified = verifiedToken(tokenKey, clusterInTokens(this.dependencies), token);
    if (verified === undefined) return undefined;
    this.#verified.set(token, verified);
    if (this.#verified.size > VERIFIED_MAX) this.#verified.delete(this.#verified.keys().next().value!);
    return verified;
  }
}

/** Checks the signature and the cluster. */
function verifiedToken(tokenKey: string, ownCluster: string, token: string): VerifiedToken | undefined {
  const at = token.lastIndexOf(".");
  const [user, issuedAt, last, ...rest] = token.slice(0, at).split(".");
  if (
    tokenKey === "" ||
    user === undefined ||
    issuedAt === undefined ||
    last === undefined ||
    rest.length > 0
  )
    return undefined;
  const [since = "", cluster] = last.split("-");
  if (cluster !== ownCluster) return undefined;
  const signature = Buffer.from(token.slice(at + 1), "base64url");
  const expected = signatureOf(tokenKey, token.slice(0, at));
  if (signature.length !== expected.length || !timingSafeEqual(signature, expected)) return undefined;
  const caller: Caller = {
    user: Buffer.from(user, "base64url").toString(),
    revision: undefined,
    since: parseInt(since, 36),
  };
  return { caller, tokenKey, id: idOf(expected), issuedAt: parseInt(issuedAt, 36) };
}

function idOf(signature: Buffer): string {
  return createHash("sha256").update(signature).digest("base64url").slice(0, ID_CHARACTERS);
}

function signatureOf(key: string, text: string): Buffer {
  return createHmac("sha256", Buffer.from(key, "hex")).update(text).digest();
}
