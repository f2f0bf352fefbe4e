import { EMPTY_BYTES, type Clock, type Timer } from "@quorate/base";
import { decodeMessage, quorate, tryDecode, type QuotaRefusal } from "@quorate/protocol";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

const { TokenUses: TokenUsesMessage } = quorate.internal.v1;
type WatcherCountsMessage = quorate.internal.v1.WatcherCounts.$Properties;

export interface WatcherQuotasDependencies {
  readonly transport: Pick<Transport, "publish" | "subscribe">;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** Counts the open watchers of this process, by user. */
  readonly countOpenWatchers: () => ReadonlyMap<string, number>;
  /**
   * Returns each user's watcher limit. A fan-out doesn't provide this function, and learns the limits from
   * the gateways' responses.
   */
  readonly limits?: () => ReadonlyMap<string, number>;
}

/** A request of this process to open `count` watchers for a user. */
interface WatcherReservation {
  readonly user: string;
  readonly count: number;
  /** Called with the decision: a refusal, or `undefined` if the watchers may be opened. */
  readonly done: (refusal: QuotaRefusal | undefined) => void;
}

/**
 * One exchange of watcher counts with the other gateways and fan-outs, which decides a batch of quota
 * reservations.
 */
interface QuotaRound {
  /** The round's sequence number, which the responses repeat. */
  readonly number: number;
  readonly reservations: Set<WatcherReservation>;
  /** The ids of the processes that have not responded in this round yet. */
  readonly awaited: Set<string>;
  /** The watcher limit of each user, as the other processes have reported it in this round. */
  readonly reportedLimits: Map<string, number>;
  readonly timer: Timer;
}

/** The last watcher counts of another gateway or fan-out. */
interface PeerWatcherCounts {
  readonly lastSeenAt: number;
  /** True if that process knows of a user with a watcher limit. */
  readonly hasLimits: boolean;
  /**
   * By user: the number of open watchers (`held`), and the number that the peer is currently trying to
   * reserve (`claimed`).
   */
  readonly counts: ReadonlyMap<string, { readonly held: number; readonly claimed: number }>;
}

const HEARTBEAT_INTERVAL_MS = 1000;
/**
 * A process that has sent nothing for this long is considered down. Its watchers then no longer count against
 * quotas, so that its clients can watch elsewhere.
 */
const PEER_TIMEOUT_MS = 5000;
/**
 * How long to wait for the other processes' watcher counts. For a process that responds later, its last known
 * counts are used.
 */
const RESPONSE_TIMEOUT_MS = 500;

/**
 * Enforces each user's watcher quota across all gateways and fan-outs. Before a process opens watchers, it
 * asks the other processes how many watchers they have open. If two processes ask at the same time, the
 * process with the lower id has priority. Nothing is sent while no user has a watcher quota.
 */
export class WatcherQuotas {
  readonly #peers = new Map<string, PeerWatcherCounts>();
  #waitingReservations = new Set<WatcherReservation>();
  #currentRound: QuotaRound | undefined;
  #roundCount = 0;
  #subscription: Subscription | undefined;
  #heartbeatTimer: Timer | undefined;

  /** @param id A random id of this process, new at each start. */
  constructor(
    private readonly id: string,
    private readonly dependencies: WatcherQuotasDependencies,
  ) {}

  start(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscription = transport.subscribe(subjects.tokenUses, ({ payload }) => {
      const counts = tryDecode(
        (bytes) => decodeMessage("TokenUses", TokenUsesMessage, bytes),
        payload,
      )?.watchers;
      if (counts != null && counts.sender !== this.id) this.#receive(counts);
    });
    this.#publish({ isNew: true });
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#heartbeatTimer?.cancel();
    this.#currentRound?.timer.cancel();
  }

  /** True if any user has a watcher limit, according to this process or a live peer. */
  get isActive(): boolean {
    return this.#hasLimits || [...this.#livePeers().values()].some(({ hasLimits }) => hasLimits);
  }

  /** Called by a gateway when the users' watcher limits have changed. */
  limitsChanged(): void {
    if (this.#heartbeatTimer === undefined && this.#hasLimits) this.#publish({ isNew: true });
  }

  /** Returns each user's number of watchers in the whole cluster, by the latest reports. */
  used(): Map<string, number> {
    return this.#totalsByUser(false);
  }

  /**
   * Reserves quota for `count` more watchers of a user.
   *
   * @param done Called with the decision, possibly synchronously. If the reservation is granted, `done` must
   *   open the watchers before it returns.
   * @returns A function that cancels the reservation.
   */
  reserve(user: string, count: number, done: WatcherReservation["done"]): () => void {
    const reservation = { user, count, done };
    if (this.dependencies.limits?.().has(user) === false) done(undefined);
    else {
      this.#waitingReservations.add(reservation);
      this.#startRound();
    }
    return () =>
      void (
        this.#waitingReservations.delete(reservation) || this.#currentRound?.reservations.delete(reservation)
      );
  }

  get #hasLimits(): boolean {
    return (this.dependencies.limits?.().size ?? 0) > 0;
  }

  #livePeers(): ReadonlyMap<string, PeerWatcherCounts> {
    const now = this.dependencies.clock.now();
    for (const [id, { lastSeenAt }] of this.#peers)
      if (now - lastSeenAt > PEER_TIMEOUT_MS) this.#peers.delete(id);
    return this.#peers;
  }

  #startRound(): void {
    if (this.#currentRound !== undefined || this.#waitingReservations.size === 0) return;
    const awaitedPeerIds = new Set(this.#livePeers().keys());
    const timer = this.dependencies.clock.setTimer(RESPONSE_TIMEOUT_MS, () => this.#decideReservations());
    this.#roundCount += 1;
    this.#currentRound = {
      number: this.#roundCount,
      reservations: this.#waitingReservations,
      awaited: awaitedPeerIds,
      reportedLimits: new Map(),
      timer,
    };
    this.#waitingReservations = new Set();
    if (awaitedPeerIds.size === 0) this.#decideReservations();
    else this.#publish({ asks: this.#roundCount });
  }

  #decideReservations(): void {
    const { reservations, awaited, reportedLimits, timer } = this.#currentRound!;
    timer.cancel();
    const limits = this.dependencies.limits?.() ?? reportedLimits;
    const openAndReservedCounts = this.#totalsByUser(true);
    const openCounts = this.#totalsByUser(false);
    const deferredReservations: WatcherReservation[] = [];
    for (const reservation of reservations) {
      const { user, count, done } = reservation;
      const limit = limits.get(user) ?? Infinity;
      const usedCount = openAndReservedCounts.get(user) ?? 0;
      const fitsQuota = usedCount + count <= limit;
      if (fitsQuota) openAndReservedCounts.set(user, usedCount + count);
      // The refusal is deferred if a process with watchers of this user hasn't responded. That process may
      // have just exited, and the new watcher may replace one of that process's watchers. A wrong refusal is
      // costly, because clients don't retry a refused watch.
      else if ([...awaited].some((id) => this.#peers.get(id)?.counts.has(user) === true)) {
        deferredReservations.push(reservation);
        continue;
      }
      // The usage for the error message. It leaves out other pending reservations that exceed the limit,
      // because they will be refused too.
      const reportedUsage = Math.min(usedCount, Math.max(limit, openCounts.get(user) ?? 0));
      done(
        fitsQuota ? undefined : { prefix: EMPTY_BYTES, user, name: "watchers", limit, use: reportedUsage },
      );
    }
    this.#currentRound = undefined;
    this.#waitingReservations = new Set([
      ...deferredReservations.filter((reservation) => reservations.has(reservation)),
      ...this.#waitingReservations,
    ]);
    if (this.#peers.size > 0) this.#publish({});
    this.#startRound();
  }

  /**
   * Sums each user's open watchers over all live processes. Optionally adds the pending reservations of the
   * processes that have priority over this one, which are those with a lower id.
   */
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
    asks: requestingRoundNumber,
    answersTo: addresseeId,
    answers: answeredRoundNumber,
    users,
  }: WatcherCountsMessage): void {
    const id = sender ?? "";
    const reportedCounts = (users ?? []).map(({ user, held, claimed, limit }) => ({
      user: user ?? "",
      held: held ?? 0,
      claimed: claimed ?? 0,
      limit: limit ?? 0,
    }));
    const counts = new Map(reportedCounts.map((userCounts) => [userCounts.user, userCounts]));
    this.#peers.set(id, { lastSeenAt: this.dependencies.clock.now(), hasLimits: hasLimits === true, counts });
    if (requestingRoundNumber)
      this.#publish({ answersTo: id, answers: requestingRoundNumber }, [...counts.keys()]);
    else if ((isNew || this.#heartbeatTimer === undefined) && this.isActive) this.#publish({});
    const round = this.#currentRound;
    if (round === undefined || addresseeId !== this.id || answeredRoundNumber !== round.number) return;
    for (const { user, limit } of reportedCounts) if (limit > 0) round.reportedLimits.set(user, limit);
    if (round.awaited.delete(id) && round.awaited.size === 0) this.#decideReservations();
  }

  /**
   * Publishes this process's watcher counts. Every message has all counts, so a lost message does no lasting
   * harm.
   *
   * @param requestedUsers The users whose limits the receiver needs.
   */
  #publish(extraFields: WatcherCountsMessage, requestedUsers: readonly string[] = []): void {
    const { transport, subjects, clock } = this.dependencies;
    const openCounts = this.dependencies.countOpenWatchers();
    const limits = this.dependencies.limits?.();
    const reservations = Map.groupBy(this.#currentRound?.reservations ?? [], ({ user }) => user);
    const users = [...new Set([...openCounts.keys(), ...reservations.keys(), ...requestedUsers])].map(
      (user) => ({
        user,
        held: openCounts.get(user) ?? 0,
        claimed: reservations.get(user)?.reduce((sum, { count }) => sum + count, 0) ?? 0,
        limit: limits?.get(user) ?? 0,
      }),
    );
    const watchers = { ...extraFields, sender: this.id, hasLimits: this.#hasLimits, users };
    this.#heartbeatTimer?.cancel();
    this.#heartbeatTimer = this.isActive
      ? clock.setTimer(HEARTBEAT_INTERVAL_MS, () => this.#publish({}))
      : undefined;
    transport.publish(subjects.tokenUses, TokenUsesMessage.encode({ watchers }).finish());
  }
}
