import type { Timer } from "@quorate/base";
import { DecodeError, decodeMessage, quorate } from "@quorate/protocol";
import type { Subscription } from "@quorate/transport";
import type { TokenCluster, TokenDependencies } from "./token-provider";

const { TokenUses: Message } = quorate.internal.v1;

/** Tokens that are remembered. The least recently used are forgotten first, and then count from their issue. */
const TOKENS_MAX = 100_000;
/** Uses within this time share a message. */
const COLLECT_MS = 20;
const MESSAGE_USES_MAX = 2000;

/** When each simple token was last used, at any gateway or fan-out of the cluster. A lost message only makes a token end earlier. */
export class TokenUses {
  /** By the id of the token. The least recently used comes first. */
  readonly #usedAt = new Map<string, number>();
  /** The tokens whose last use the others don't know yet. */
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
    this.#timer?.cancel();
    if (this.#cluster !== undefined) this.#tell(this.#cluster);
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
        this.#tellSoon(this.#usedAt.keys());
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
      const { uses, wantsAll } = decodeMessage("TokenUses", Message, payload);
      const now = this.dependencies.now();
      for (const { id, ageMs } of uses) this.#remember(id ?? "", now - (ageMs ?? 0));
      if (wantsAll) this.#tellSoon(this.#usedAt.keys());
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

  #tellSoon(ids: Iterable<string>): void {
    const cluster = this.#cluster;
    if (cluster === undefined) return;
    for (const id of ids) this.#untold.add(id);
    if (this.#untold.size > 0) this.#timer ??= cluster.clock.setTimer(COLLECT_MS, () => this.#tell(cluster));
  }

  /** Sends ages, because the clocks of the machines may differ. */
  #tell({ transport, subjects }: TokenCluster): void {
    const now = this.dependencies.now();
    const all = Array.from(this.#untold, (id) => ({
      id,
      ageMs: Math.max(0, now - (this.#usedAt.get(id) ?? 0)),
    }));
    const live = all.filter(({ ageMs }) => ageMs <= this.options.ttlMs);
    this.#untold.clear();
    this.#timer = undefined;
    for (let at = 0; at < live.length; at += MESSAGE_USES_MAX) {
      const uses = live.slice(at, at + MESSAGE_USES_MAX);
      transport.publish(subjects.tokenUses, Message.encode({ uses }).finish());
    }
  }
}
