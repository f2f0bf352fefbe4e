import type { Timer } from "@quorate/base";
import { DecodeError, decodeMessage, quorate } from "@quorate/protocol";
import type { Subscription } from "@quorate/transport";
import type { TokenCluster, TokenDependencies } from "./token-provider";

const { TokenUses: Message } = quorate.internal.v1;

/** Tokens that are remembered. The least recently used are forgotten first, and then count from their issue. */
const TOKENS_MAX = 100_000;
/** Ended tokens that are remembered. An older one has usually expired by then, and a session's token is invalid without a use. */
const ENDED_MAX = 10_000;
/** Uses within this time share a message. */
const COLLECT_MS = 20;
const MESSAGE_USES_MAX = 2000;

/**
 * When each simple token was last used, at any gateway or fan-out of the cluster, and which ones have ended. A lost use only makes a token end
 * earlier. A lost end is told again as soon as somebody reports a use of that token.
 */
export class TokenUses {
  /** By the id of the token. The least recently used comes first. */
  readonly #usedAt = new Map<string, number>();
  /** The oldest comes first. */
  readonly #ended = new Set<string>();
  /** The tokens whose last use or end the others don't know yet. */
  readonly #untold = new Set<string>();
  /** Set while uses are shared. */
  #cluster: TokenCluster | undefined;
  #timer: Timer | undefined;

  constructor(
    private readonly options: { readonly ttlMs: number },
    private readonly dependencies: TokenDependencies,
  ) {}

  lastOf(id: string): number | undefined {
    return this.#usedAt.get(id);
  }

  /** Notes a use at this process. */
  note(id: string, now: number): void {
    this.#remember(id, now);
    this.#tellSoon([id]);
  }

  /** Notes a new token, and tells the others before its owner can show it to them. */
  noteIssue(id: string, now: number): void {
    this.note(id, now);
    this.#tellNow();
  }

  hasEnded(id: string): boolean {
    return this.#ended.has(id);
  }

  /** Ends a token, and tells the others before its owner hears of it. */
  end(id: string): void {
    this.#rememberEnd(id);
    this.#tellSoon([id]);
    this.#tellNow();
  }

  share(): Subscription {
    const cluster = (this.#cluster = this.dependencies.cluster);
    if (cluster === undefined) return { unsubscribe: () => undefined };
    const { transport, subjects } = cluster;
    const ask = (): void =>
      void transport.publish(subjects.tokenUses, Message.encode({ wantsAll: true }).finish());
    const subscriptions = [
      transport.subscribe(subjects.tokenUses, ({ payload }) => this.#heard(payload)),
      transport.onStatus((status) => {
        if (status !== "connected") return;
        // Both sides have missed what happened without a connection.
        ask();
        this.#tellAll();
      }),
    ];
    ask();
    return {
      unsubscribe: () => {
        this.#cluster = undefined;
        this.#timer?.cancel();
        for (const subscription of subscriptions) subscription.unsubscribe();
      },
    };
  }

  #heard(payload: Uint8Array): void {
    try {
      const { uses, ended, wantsAll } = decodeMessage("TokenUses", Message, payload);
      const now = this.dependencies.now();
      for (const id of ended) this.#rememberEnd(id);
      for (const use of uses) {
        const id = use.id ?? "";
        if (this.#ended.has(id)) this.#tellSoon([id]);
        else this.#remember(id, now - (use.ageMs ?? 0));
      }
      if (wantsAll) this.#tellAll();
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

  #rememberEnd(id: string): void {
    this.#usedAt.delete(id);
    this.#ended.add(id);
    if (this.#ended.size > ENDED_MAX) this.#ended.delete(this.#ended.values().next().value!);
  }

  #tellAll(): void {
    this.#tellSoon(this.#usedAt.keys());
    this.#tellSoon(this.#ended);
  }

  #tellNow(): void {
    this.#timer?.cancel();
    if (this.#cluster !== undefined) this.#tell(this.#cluster);
  }

  #tellSoon(ids: Iterable<string>): void {
    const cluster = this.#cluster;
    if (cluster === undefined) return;
    for (const id of ids) this.#untold.add(id);
    if (this.#untold.size > 0) this.#timer ??= cluster.clock.setTimer(COLLECT_MS, () => this.#tell(cluster));
  }

  /** Sends ages, because the clocks of the machines may differ. */
  #tell({ transport, subjects }: TokenCluster): void {
    const now = this.dependencies.now();
    const ended = [...this.#untold.intersection(this.#ended)];
    const all = Array.from(this.#untold.difference(this.#ended), (id) => ({
      id,
      ageMs: Math.max(0, now - (this.#usedAt.get(id) ?? 0)),
    }));
    const live = all.filter(({ ageMs }) => ageMs <= this.options.ttlMs);
    this.#untold.clear();
    this.#timer = undefined;
    for (let at = 0; at < Math.max(live.length, ended.length); at += MESSAGE_USES_MAX) {
      const to = at + MESSAGE_USES_MAX;
      const message = { uses: live.slice(at, to), ended: ended.slice(at, to) };
      transport.publish(subjects.tokenUses, Message.encode(message).finish());
    }
  }
}
