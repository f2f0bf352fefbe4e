import type { Timer } from "@quorate/base";
import { DecodeError, decodeMessage, quorate } from "@quorate/protocol";
import type { Subscription } from "@quorate/transport";
import type { TokenCluster, TokenDependencies } from "./token-provider";

const { TokenUses: TokenUsesMessage } = quorate.internal.v1;

/**
 * The maximum number of tokens whose last use is remembered. The least recently used tokens are forgotten
 * first. A forgotten token's TTL counts from its issue time.
 */
const TRACKED_TOKENS_MAX = 100_000;
/**
 * The maximum number of revoked tokens that are remembered. Forgetting older ones is mostly harmless: they
 * have usually expired by then, and a session token is invalid without a remembered use.
 */
const REVOKED_TOKENS_MAX = 10_000;
/** Token uses within this interval are published together in one message. */
const PUBLISH_BATCH_MS = 20;
const USES_PER_MESSAGE_MAX = 2000;

/**
 * Tracks when each simple token (`--auth-token=simple`) was last used at any gateway or fan-out of the
 * cluster, and which tokens are revoked. The processes gossip both uses and revocations. A lost message about
 * a use only makes a token expire earlier. A lost revocation is sent again as soon as a process reports a use
 * of that token.
 */
export class TokenUses {
  /** The time of the last use, by token id. The least recently used token comes first. */
  readonly #lastUsedAtByTokenId = new Map<string, number>();
  /** The ids of the revoked tokens, the oldest first. */
  readonly #revokedTokenIds = new Set<string>();
  /** The tokens whose last use or revocation has not been published yet. */
  readonly #unpublishedTokenIds = new Set<string>();
  /** The cluster to which uses are published. Set only while gossip runs. */
  #cluster: TokenCluster | undefined;
  #publishTimer: Timer | undefined;

  constructor(
    private readonly options: { readonly ttlMs: number },
    private readonly dependencies: TokenDependencies,
  ) {}

  lastUsedAt(id: string): number | undefined {
    return this.#lastUsedAtByTokenId.get(id);
  }

  /** Records a use of a token at this process. */
  recordUse(id: string, now: number): void {
    this.#rememberUse(id, now);
    this.#publishSoon([id]);
  }

  /**
   * Records a newly issued token, and publishes the record at once, before the token's owner can present the
   * token to other processes.
   */
  recordIssue(id: string, now: number): void {
    this.recordUse(id, now);
    this.#publishNow();
  }

  isRevoked(id: string): boolean {
    return this.#revokedTokenIds.has(id);
  }

  /** Revokes a token, and publishes the revocation at once, before the token's owner gets the response. */
  revoke(id: string): void {
    this.#rememberRevocation(id);
    this.#publishSoon([id]);
    this.#publishNow();
  }

  /** Starts to exchange uses and revocations with the cluster's other gateways and fan-outs. */
  startGossip(): Subscription {
    const { cluster } = this.dependencies;
    this.#cluster = cluster;
    if (cluster === undefined) return { unsubscribe: () => undefined };
    const { transport, subjects } = cluster;
    const requestAllUses = (): void =>
      void transport.publish(subjects.tokenUses, TokenUsesMessage.encode({ wantsAll: true }).finish());
    const subscriptions = [
      transport.subscribe(subjects.tokenUses, ({ payload }) => this.#receive(payload)),
      transport.onStatus((status) => {
        if (status !== "connected") return;
        // After a reconnect, this process and the others have each missed messages, so all records are
        // exchanged again.
        requestAllUses();
        this.#publishAll();
      }),
    ];
    requestAllUses();
    return {
      unsubscribe: () => {
        this.#cluster = undefined;
        this.#publishTimer?.cancel();
        for (const subscription of subscriptions) subscription.unsubscribe();
      },
    };
  }

  #receive(payload: Uint8Array): void {
    try {
      const { uses, ended: revokedIds, wantsAll } = decodeMessage("TokenUses", TokenUsesMessage, payload);
      const now = this.dependencies.now();
      for (const id of revokedIds) this.#rememberRevocation(id);
      for (const use of uses) {
        const id = use.id ?? "";
        if (this.#revokedTokenIds.has(id)) this.#publishSoon([id]);
        else this.#rememberUse(id, now - (use.ageMs ?? 0));
      }
      if (wantsAll) this.#publishAll();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  #rememberUse(id: string, usedAt: number): void {
    if (usedAt <= (this.#lastUsedAtByTokenId.get(id) ?? 0)) return;
    this.#lastUsedAtByTokenId.delete(id); // reinserting keeps the map in least-recently-used order
    this.#lastUsedAtByTokenId.set(id, usedAt);
    if (this.#lastUsedAtByTokenId.size > TRACKED_TOKENS_MAX)
      this.#lastUsedAtByTokenId.delete(this.#lastUsedAtByTokenId.keys().next().value!);
  }

  #rememberRevocation(id: string): void {
    this.#lastUsedAtByTokenId.delete(id);
    this.#revokedTokenIds.add(id);
    if (this.#revokedTokenIds.size > REVOKED_TOKENS_MAX)
      this.#revokedTokenIds.delete(this.#revokedTokenIds.values().next().value!);
  }

  #publishAll(): void {
    this.#publishSoon(this.#lastUsedAtByTokenId.keys());
    this.#publishSoon(this.#revokedTokenIds);
  }

  #publishNow(): void {
    this.#publishTimer?.cancel();
    if (this.#cluster !== undefined) this.#publish(this.#cluster);
  }

  #publishSoon(ids: Iterable<string>): void {
    const cluster = this.#cluster;
    if (cluster === undefined) return;
    for (const id of ids) this.#unpublishedTokenIds.add(id);
    if (this.#unpublishedTokenIds.size > 0)
      this.#publishTimer ??= cluster.clock.setTimer(PUBLISH_BATCH_MS, () => this.#publish(cluster));
  }

  /**
   * Publishes the pending token uses and revocations. A use is sent as an age rather than a timestamp,
   * because the machines' clocks may differ.
   */
  #publish({ transport, subjects }: TokenCluster): void {
    const now = this.dependencies.now();
    const revokedIds = [...this.#unpublishedTokenIds.intersection(this.#revokedTokenIds)];
    const uses = Array.from(this.#unpublishedTokenIds.difference(this.#revokedTokenIds), (id) => ({
      id,
      ageMs: Math.max(0, now - (this.#lastUsedAtByTokenId.get(id) ?? 0)),
    }));
    const unexpiredUses = uses.filter(({ ageMs }) => ageMs <= this.options.ttlMs);
    this.#unpublishedTokenIds.clear();
    this.#publishTimer = undefined;
    for (
      let start = 0;
      start < Math.max(unexpiredUses.length, revokedIds.length);
      start += USES_PER_MESSAGE_MAX
    ) {
      const end = start + USES_PER_MESSAGE_MAX;
      const message = { uses: unexpiredUses.slice(start, end), ended: revokedIds.slice(start, end) };
      transport.publish(subjects.tokenUses, TokenUsesMessage.encode(message).finish());
    }
  }
}
