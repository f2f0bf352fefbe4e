import { EMPTY_BYTES, type Clock, type Timer } from "@quorate/base";
import { decodeMessage, quorate, tryDecode, type QuotaRefusal } from "@quorate/protocol";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

const { TokenUses: Message } = quorate.internal.v1;
type Counts = quorate.internal.v1.WatcherCounts.$Properties;

export interface WatcherQuotasDependencies {
  readonly transport: Pick<Transport, "publish" | "subscribe">;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** Counts the open watchers of this process, by user. */
  readonly held: () => ReadonlyMap<string, number>;
  /** The limits by user. A fan-out has none: it learns them from the responses of gateways. */
  readonly limits?: () => ReadonlyMap<string, number>;
}

interface Claim {
  readonly user: string;
  readonly count: number;
  /** Gets the refusal, if there is one. */
  readonly done: (refusal: QuotaRefusal | undefined) => void;
}

interface Round {
  readonly number: number;
  readonly claims: Set<Claim>;
  /** The processes whose response is missing. */
  readonly awaited: Set<string>;
  readonly toldLimits: Map<string, number>;
  readonly timer: Timer;
}

interface Peer {
  readonly heardAt: number;
  readonly hasLimits: boolean;
  readonly counts: ReadonlyMap<string, { readonly held: number; readonly claimed: number }>;
}

const REPEAT_MS = 1000;
/** A process that is silent for longer counts as gone, so that its clients can watch elsewhere. */
const SILENCE_MS = 5000;
/** Of a process that takes longer, the last counts are used. */
const ANSWER_MS = 500;

/**
 * Limits the watchers of a user over all gateways and fan-outs. Before a process opens watchers, it asks the others how many they hold. If two
 * ask at once, the one with the lower id comes first. Nothing is sent while no user has such a limit.
 */
export class WatcherQuotas {
  readonly #peers = new Map<string, Peer>();
  #waiting = new Set<Claim>();
  #round: Round | undefined;
  #rounds = 0;
  #subscription: Subscription | undefined;
  #timer: Timer | undefined;

  /** @param id Random, and new at each start. */
  constructor(
    private readonly id: string,
    private readonly dependencies: WatcherQuotasDependencies,
  ) {}

  start(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscription = transport.subscribe(subjects.tokenUses, ({ payload }) => {
      const counts = tryDecode((bytes) => decodeMessage("TokenUses", Message, bytes), payload)?.watchers;
      if (counts != null && counts.sender !== this.id) this.#heard(counts);
    });
    this.#tell({ isNew: true });
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#timer?.cancel();
    this.#round?.timer.cancel();
  }

  /** True if some user has a limit. */
  get isOn(): boolean {
    return this.#hasLimits || [...this.#livePeers().values()].some(({ hasLimits }) => hasLimits);
  }

  /** Called by a gateway when it has learned limits. */
  limitsChanged(): void {
    if (this.#timer === undefined && this.#hasLimits) this.#tell({ isNew: true });
  }

  /** Returns the watchers of each user in the whole cluster, as last heard. */
  used(): Map<string, number> {
    return this.#sum(false);
  }

  /**
   * Asks whether the user may open `count` more watchers.
   *
   * @param done May be called at once. It must open the watchers before it returns.
   * @returns A function that ends the wait.
   */
  claim(user: string, count: number, done: Claim["done"]): () => void {
    const claim = { user, count, done };
    if (this.dependencies.limits?.().has(user) === false) done(undefined);
    else {
      this.#waiting.add(claim);
      this.#ask();
    }
    return () => void (this.#waiting.delete(claim) || this.#round?.claims.delete(claim));
  }

  get #hasLimits(): boolean {
    return (this.dependencies.limits?.().size ?? 0) > 0;
  }

  #livePeers(): ReadonlyMap<string, Peer> {
    const now = this.dependencies.clock.now();
    for (const [id, { heardAt }] of this.#peers) if (now - heardAt > SILENCE_MS) this.#peers.delete(id);
    return this.#peers;
  }

  #ask(): void {
    if (this.#round !== undefined || this.#waiting.size === 0) return;
    const awaited = new Set(this.#livePeers().keys());
    const timer = this.dependencies.clock.setTimer(ANSWER_MS, () => this.#decide());
    this.#rounds += 1;
    this.#round = { number: this.#rounds, claims: this.#waiting, awaited, toldLimits: new Map(), timer };
    this.#waiting = new Set();
    if (awaited.size === 0) this.#decide();
    else this.#tell({ asks: this.#rounds });
  }

  #decide(): void {
    const { claims, awaited, toldLimits, timer } = this.#round!;
    timer.cancel();
    const limits = this.dependencies.limits?.() ?? toldLimits;
    const totals = this.#sum(true);
    const held = this.#sum(false);
    const undecided: Claim[] = [];
    for (const claim of claims) {
      const { user, count, done } = claim;
      const [limit = Infinity, used = 0] = [limits.get(user), totals.get(user)];
      const fits = used + count <= limit;
      if (fits) totals.set(user, used + count);
      // Clients give up a refused watch, and this one may replace a watcher of a process that has just ended.
      else if ([...awaited].some((id) => this.#peers.get(id)?.counts.has(user) === true)) {
        undecided.push(claim);
        continue;
      }
      // Claims of others beyond the limit will be refused too, so they are no use.
      const use = Math.min(used, Math.max(limit, held.get(user) ?? 0));
      done(fits ? undefined : { prefix: EMPTY_BYTES, user, name: "watchers", limit, use });
    }
    this.#round = undefined;
    this.#waiting = new Set([...undecided.filter((claim) => claims.has(claim)), ...this.#waiting]);
    if (this.#peers.size > 0) this.#tell({});
    this.#ask();
  }

  #sum(withEarlierClaims: boolean): Map<string, number> {
    const totals = new Map(this.dependencies.held());
    for (const [id, { counts }] of this.#livePeers())
      for (const [user, { held, claimed }] of counts)
        totals.set(user, (totals.get(user) ?? 0) + held + (withEarlierClaims && id < this.id ? claimed : 0));
    return totals;
  }

  #heard({ sender, hasLimits, isNew, asks, answersTo, answers, users }: Counts): void {
    const id = sender ?? "";
    const told = (users ?? []).map(({ user, held, claimed, limit }) => ({
      user: user ?? "",
      held: held ?? 0,
      claimed: claimed ?? 0,
      limit: limit ?? 0,
    }));
    const counts = new Map(told.map((each) => [each.user, each]));
    this.#peers.set(id, { heardAt: this.dependencies.clock.now(), hasLimits: hasLimits === true, counts });
    if (asks) this.#tell({ answersTo: id, answers: asks }, [...counts.keys()]);
    else if ((isNew || this.#timer === undefined) && this.isOn) this.#tell({});
    const round = this.#round;
    if (round === undefined || answersTo !== this.id || answers !== round.number) return;
    for (const { user, limit } of told) if (limit > 0) round.toldLimits.set(user, limit);
    if (round.awaited.delete(id) && round.awaited.size === 0) this.#decide();
  }

  /** Every message has all counts, so a lost one does no lasting harm. @param asked Users whose limits the receiver needs. */
  #tell(fields: Counts, asked: readonly string[] = []): void {
    const { transport, subjects, clock } = this.dependencies;
    const held = this.dependencies.held();
    const limits = this.dependencies.limits?.();
    const claims = Map.groupBy(this.#round?.claims ?? [], ({ user }) => user);
    const users = [...new Set([...held.keys(), ...claims.keys(), ...asked])].map((user) => ({
      user,
      held: held.get(user) ?? 0,
      claimed: claims.get(user)?.reduce((sum, { count }) => sum + count, 0) ?? 0,
      limit: limits?.get(user) ?? 0,
    }));
    const watchers = { ...fields, sender: this.id, hasLimits: this.#hasLimits, users };
    this.#timer?.cancel();
    this.#timer = this.isOn ? clock.setTimer(REPEAT_MS, () => this.#tell({})) : undefined;
    transport.publish(subjects.tokenUses, Message.encode({ watchers }).finish());
  }
}
