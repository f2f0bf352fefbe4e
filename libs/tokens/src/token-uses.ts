import type { Timer } from "@quorate/base";
import { DecodeError, decodeMessage, quorate } from "@quorate/protocol";
import type { Subscription } from "@quorate/transport";
import type { TokenCluster, TokenDependencies } from "./token-provider";

const { TokenUses: Message } = quorate.internal.v1;

/**
 * How many tokens' last uses are remembered. The least recently used are forgotten first, and their TTL then
 * counts from their issue.
 */
const TOKENS_MAX = 100_000;
/**
 * How many revoked tokens are remembered. An older one has usually expired by then, and a session token is
 * invalid without a remembered use.
 */
const REVOKED_MAX = 10_000;
/** Uses within this time are batched into one message. */
const BATCH_MS = 20;
const MESSAGE_USES_MAX = 2000;

/**
 * Tracks when each simple token was last used at any gateway or fan-out of the cluster, and which ones are
 * revoked. The processes gossip about both. A lost message about a use only makes a token expire earlier. A
 * lost revocation is sent again as soon as a process reports a use of that token.
 */
export class TokenUses {
  /** The time of the last use, by token id. The least recently used token comes first. */
  readonly #usedAt = new Map<string, number>();
  /** The ids of the revoked tokens, the oldest first. */
  readonly #revoked = new Set<string>();
  /** The tokens whose last use or revocation has not been published yet. */
  readonly #unpublished = new Set<string>();
  /** The cluster to which uses are published. Set only while gossip runs. */
  #cluster: TokenCluster | undefined;
  #timer: Timer | undefined;

  constructor(
    private readonly options: { readonly ttlMs: number },
    private readonly dependencies: TokenDependencies,
  ) {}

  lastUsedAt(id: string): number | undefined {
    return this.#usedAt.get(id);
  }

  /** Records a use of a token at this process. */
  recordUse(id: string, now: number): void {
    this.#remember(id, now);
    this.#publishSoon([id]);
  }

  /** Records a new token, and publishes it at once, before its owner can present it to other processes. */
  recordIssue(id: string, now: number): void {
    this.recordUse(id, now);
    this.#publishNow();
  }

  isRevoked(id: string): boolean {
    return this.#revoked.has(id);
  }

  /** Revokes a token, and publishes that at once, before its owner gets the response. */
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
    const requestAll = (): void =>
      void transport.publish(subjects.tokenUses, Message.encode({ wantsAll: true }).finish());
    const subscriptions = [
      transport.subscribe(subjects.tokenUses, ({ payload }) => this.#receive(payload)),
      transport.onStatus((status) => {
        if (status !== "connected") return;
        // After a reconnect, both sides have missed messages.
        requestAll();
        this.#publishAll();
      }),
    ];
    requestAll();
    return {
      unsubscribe: () => {
        this.#cluster = undefined;
        this.#timer?.cancel();
        for (const subscription of subscriptions) subscription.unsubscribe();
      },
    };
  }

  #receive(payload: Uint8Array): void {
    try {
      const { uses, ended, wantsAll } = decodeMessage("TokenUses", Message, payload);
      const now = this.dependencies.now();
      for (const id of ended) this.#rememberRevocation(id);
      for (const use of uses) {
        const id = use.id ?? "";
        if (this.#revoked.has(id)) this.#publishSoon([id]);
        else this.#remember(id, now - (use.ageMs ?? 0));
      }
      if (wantsAll) this.#publishAll();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  #remember(id: string, usedAt: number): void {
    if (usedAt <= (this.#usedAt.get(id) ?? 0)) return;
    this.#usedAt.delete(id); // so that the map stays ordered
    this.#usedAt.set(id, usedAt);
    if (this.#usedAt.size > TOKENS_MAX) this.#usedAt.delete(this.#usedAt.keys().next().value!);
  }

  #rememberRevocation(id: string): void {
    this.#usedAt.delete(id);
    this.#revoked.add(id);
    if (this.#revoked.size > REVOKED_MAX) this.#revoked.delete(this.#revoked.values().next().value!);
  }

  #publishAll(): void {
    this.#publishSoon(this.#usedAt.keys());
    this.#publishSoon(this.#revoked);
  }

  #publishNow(): void {
    this.#timer?.cancel();
    if (this.#cluster !== undefined) this.#publish(this.#cluster);
  }

  #publishSoon(ids: Iterable<string>): void {
    const cluster = this.#cluster;
    if (cluster === undefined) return;
    for (const id of ids) this.#unpublished.add(id);
    if (this.#unpublished.size > 0)
      this.#timer ??= cluster.clock.setTimer(BATCH_MS, () => this.#publish(cluster));
  }

  /**
   * Publishes the pending uses and revocations. It sends ages and not times, because the clocks of the
   * machines may differ.
   */
  #publish({ transport, subjects }: TokenCluster): void {
    const now = this.dependencies.now();
    const ended = [...this.#unpublished.intersection(this.#revoked)];
    const uses = Array.from(this.#unpublished.difference(this.#revoked), (id) => ({
      id,
      ageMs: Math.max(0, now - (this.#usedAt.get(id) ?? 0)),
    }));
    const unexpiredUses = uses.filter(({ ageMs }) => ageMs <= this.options.ttlMs);
    this.#unpublished.clear();
    this.#timer = undefined;
    for (let start = 0; start < Math.max(unexpiredUses.length, ended.length); start += MESSAGE_USES_MAX) {
      const end = start + MESSAGE_USES_MAX;
      const message = { uses: unexpiredUses.slice(start, end), ended: ended.slice(start, end) };
      transport.publish(subjects.tokenUses, Message.encode(message).finish());
    }
  }
}
