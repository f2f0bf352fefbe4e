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
  readonly countOpenWatchers: () => ReadonlyMap<string, number>;
  /** The limits by user. A fan-out has none: it learns them from the responses of gateways. */
  readonly limits?: () => ReadonlyMap<string, number>;
}

/** A request of this process to open `count` watchers for a user. */
interface Reservation {
  readonly user: string;
  readonly count: number;
  /** Gets the refusal, if there is one. */
  readonly done: (refusal: QuotaRefusal | undefined) => void;
}

/** One exchange with the other processes, which decides a batch of reservations. */
interface Round {
  readonly number: number;
  readonly reservations: Set<Reservation>;
  /** The processes whose response is missing. */
  readonly awaited: Set<string>;
  readonly reportedLimits: Map<string, number>;
  readonly timer: Timer;
}

/** The last watcher counts of another gateway or fan-out. */
interface Peer {
  readonly lastSeenAt: number;
  readonly hasLimits: boolean;
  readonly counts: ReadonlyMap<string, { readonly held: number; readonly claimed: number }>;
}

const HEARTBEAT_MS = 1000;
/** A process that has sent nothing for this long counts as down, so that its clients can watch elsewhere. */
const PEER_TIMEOUT_MS = 5000;
/** How long a round waits for responses. For a slower process, its last known counts are used. */
const RESPONSE_TIMEOUT_MS = 500;

/**
 * Enforces each user's watcher quota across all gateways and fan-outs. Before a process opens watchers, it
 * asks the others how many they have open. If two ask at once, the one with the lower id has priority.
 * Nothing is sent while no user has such a quota.
 */
export class WatcherQuotas {
  readonly #peers = new Map<string, Peer>();
  #waiting = new Set<Reservation>();
  #round: Round | undefined;
  #rounds = 0;
  #subscription: Subscription | undefined;
  #timer: Timer | undefined;

  /** @param id A random id of this process, new at each start. */
  constructor(
    private readonly id: string,
    private readonly dependencies: WatcherQuotasDependencies,
  ) {}

  start(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscription = transport.subscribe(subjects.tokenUses, ({ payload }) => {
      const counts = tryDecode((bytes) => decodeMessage("TokenUses", Message, bytes), payload)?.watchers;
      if (counts != null && counts.sender !== this.id) this.#receive(counts);
    });
    this.#publish({ isNew: true });
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#timer?.cancel();
    this.#round?.timer.cancel();
  }

  /** True if some user has a limit. */
  get isActive(): boolean {
    return this.#hasLimits || [...this.#livePeers().values()].some(({ hasLimits }) => hasLimits);
  }

  /** Called by a gateway when it has learned limits. */
  limitsChanged(): void {
    if (this.#timer === undefined && this.#hasLimits) this.#publish({ isNew: true });
  }

  /** Returns each user's number of watchers in the whole cluster, by the latest reports. */
  used(): Map<string, number> {
    return this.#totalsByUser(false);
  }

  /**
   * Reserves quota for `count` more watchers of a user.
   *
   * @param done Gets the decision, and may be called synchronously. It must open the watchers before it
   *   returns.
   * @returns A function that cancels the reservation.
   */
  reserve(user: string, count: number, done: Reservation["done"]): () => void {
    const reservation = { user, count, done };
    if (this.dependencies.limits?.().has(user) === false) done(undefined);
    else {
      this.#waiting.add(reservation);
      this.#startRound();
    }
    return () => void (this.#waiting.delete(reservation) || this.#round?.reservations.delete(reservation));
  }

  get #hasLimits(): boolean {
    return (this.dependencies.limits?.().size ?? 0) > 0;
  }

  #livePeers(): ReadonlyMap<string, Peer> {
    const now = this.dependencies.clock.now();
    for (const [id, { lastSeenAt }] of this.#peers)
      if (now - lastSeenAt > PEER_TIMEOUT_MS) this.#peers.delete(id);
    return this.#peers;
  }

  #startRound(): void {
    if (this.#round !== undefined || this.#waiting.size === 0) return;
    const awaited = new Set(this.#livePeers().keys());
    const timer = this.dependencies.clock.setTimer(RESPONSE_TIMEOUT_MS, () => this.#decide());
    this.#rounds += 1;
    this.#round = {
      number: this.#rounds,
      reservations: this.#waiting,
      awaited,
      reportedLimits: new Map(),
      timer,
    };
    this.#waiting = new Set();
    if (awaited.size === 0) this.#decide();
    else this.#publish({ asks: this.#rounds });
  }

  #decide(): void {
    const { reservations, awaited, reportedLimits, timer } = this.#round!;
    timer.cancel();
    const limits = this.dependencies.limits?.() ?? reportedLimits;
    const totals = this.#totalsByUser(true);
    const openCounts = this.#totalsByUser(false);
    const undecided: Reservation[] = [];
    for (const reservation of reservations) {
      const { user, count, done } = reservation;
      const limit = limits.get(user) ?? Infinity;
      const used = totals.get(user) ?? 0;
      const fits = used + count <= limit;
      if (fits) totals.set(user, used + count);
      // The decision is deferred if a process with watchers of this user hasn't responded. It may have just
      // exited, and this watcher may replace one of its own. Clients don't retry a refused watch.
      else if ([...awaited].some((id) => this.#peers.get(id)?.counts.has(user) === true)) {
        undecided.push(reservation);
        continue;
      }
      // The reported usage leaves out the reservations of others beyond the limit, because those will be
      // refused too.
      const reportedUsage = Math.min(used, Math.max(limit, openCounts.get(user) ?? 0));
      done(fits ? undefined : { prefix: EMPTY_BYTES, user, name: "watchers", limit, use: reportedUsage });
    }
    this.#round = undefined;
    this.#waiting = new Set([
      ...undecided.filter((reservation) => reservations.has(reservation)),
      ...this.#waiting,
    ]);
    if (this.#peers.size > 0) this.#publish({});
    this.#startRound();
  }

  #totalsByUser(withPriorReservations: boolean): Map<string, number> {
    const totals = new Map(this.dependencies.countOpenWatchers());
    for (const [id, { counts }] of this.#livePeers())
      for (const [user, { held, claimed }] of counts)
        totals.set(
          user,
          (totals.get(user) ?? 0) + held + (withPriorReservations && id < this.id ? claimed : 0),
        );
    return totals;
  }

  #receive({
    sender,
    hasLimits,
    isNew,
    asks,
    answersTo: responsesTo,
    answers: responses,
    users,
  }: Counts): void {
    const id = sender ?? "";
    const reportedCounts = (users ?? []).map(({ user, held, claimed, limit }) => ({
      user: user ?? "",
      held: held ?? 0,
      claimed: claimed ?? 0,
      limit: limit ?? 0,
    }));
    const counts = new Map(reportedCounts.map((entry) => [entry.user, entry]));
    this.#peers.set(id, { lastSeenAt: this.dependencies.clock.now(), hasLimits: hasLimits === true, counts });
    if (asks) this.#publish({ answersTo: id, answers: asks }, [...counts.keys()]);
    else if ((isNew || this.#timer === undefined) && this.isActive) this.#publish({});
    const round = this.#round;
    if (round === undefined || responsesTo !== this.id || responses !== round.number) return;
    for (const { user, limit } of reportedCounts) if (limit > 0) round.reportedLimits.set(user, limit);
    if (round.awaited.delete(id) && round.awaited.size === 0) this.#decide();
  }

  /**
   * Publishes this process's counts. Every message has all counts, so a lost one does no lasting harm.
   *
   * @param requestedUsers The users whose limits the receiver needs.
   */
  #publish(fields: Counts, requestedUsers: readonly string[] = []): void {
    const { transport, subjects, clock } = this.dependencies;
    const openCounts = this.dependencies.countOpenWatchers();
    const limits = this.dependencies.limits?.();
    const reservations = Map.groupBy(this.#round?.reservations ?? [], ({ user }) => user);
    const users = [...new Set([...openCounts.keys(), ...reservations.keys(), ...requestedUsers])].map(
      (user) => ({
        user,
        held: openCounts.get(user) ?? 0,
        claimed: reservations.get(user)?.reduce((sum, { count }) => sum + count, 0) ?? 0,
        limit: limits?.get(user) ?? 0,
      }),
    );
    const watchers = { ...fields, sender: this.id, hasLimits: this.#hasLimits, users };
    this.#timer?.cancel();
    this.#timer = this.isActive ? clock.setTimer(HEARTBEAT_MS, () => this.#publish({})) : undefined;
    transport.publish(subjects.tokenUses, Message.encode({ watchers }).finish());
  }
}
