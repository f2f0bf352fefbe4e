/**
 * Decides to which broker the client is connected.
 *
 * A broker that responds to pings may still be useless, because its member is partitioned from the quorum. A
 * broker that doesn't respond may only be paused. Leaving it would give an unknown outcome to calls that are
 * about to succeed. From one connection, the client can't tell which case it is in. So it never drops a
 * connection on suspicion. It opens connections to other brokers, and moves only to one that proves to be
 * better.
 *
 * The proof is an end-to-end health check, to which only a leader with a quorum responds. Checks are sent
 * only while calls get no responses, and one at a time on each connection. So their number doesn't depend on
 * the load.
 */
import { backOffMs, type Clock, type Timer } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import { MovingTransport } from "./moving-transport";

/** A connection to one broker. It reconnects by itself when its socket breaks. */
export interface BrokerConnection {
  readonly transport: Transport;
  /**
   * Sends health checks to a responsive gateway. If a check went to a gateway that hangs, a healthy broker
   * would look bad.
   */
  readonly checks: Pick<Transport, "request">;
  /**
   * Returns whether an auth token may be sent through this broker, because other clients can't read it there.
   */
  readonly isPrivate: () => boolean;
}

export interface Brokers<Connection extends BrokerConnection> {
  /**
   * Returns the broker addresses that are worth trying. An address may lead to several brokers, as a load
   * balancer's address does.
   */
  readonly addresses: () => readonly string[];
  /**
   * Connects to a broker at this address. Rejects if no suitable broker responds there.
   *
   * @param needsDifferentBroker True if the current broker is of no use, so that the address must lead to
   *   another broker. A second connection to the same broker helps only if the first connection is dead.
   */
  readonly dial: (address: string, needsDifferentBroker: boolean) => Promise<Connection>;
}

/**
 * Checks that a leader can be reached through a connection, and calls `done` once. Without `waitsForLeader`,
 * the check fails at once if the member knows of no leader.
 */
export type HealthCheck = (
  connection: BrokerConnection,
  options: { readonly timeoutMs: number; readonly waitsForLeader: boolean },
  done: (isServing: boolean) => void,
) => void;

/**
 * The health check, and the callbacks for when a leader is reachable again and when the client has moved to
 * another broker.
 */
export interface Health {
  readonly check: HealthCheck;
  /** Called when a leader has responded through the current broker. */
  readonly served: () => void;
  /** Called after the client has moved to another broker. */
  readonly moved: () => void;
}

/** Another broker that the client may move to. */
interface Candidate<Connection> {
  /** `undefined` while the connection is being opened. */
  connection?: Connection;
  /** When the client began to connect to this broker. */
  readonly since: number;
}

/**
 * The state of a search for a better broker. A search begins when the current broker is first suspected. It
 * ends when a leader responds again, or when no call is waiting any more.
 */
interface Search<Connection> {
  /** When a call that needs a leader was last made, or the broker was last suspected. An idle search ends. */
  lastNeededAt: number;
  /**
   * When the current broker responded to a ping. The wait for the health check counts only from then, because
   * before that the check may just be stuck behind large messages.
   */
  pongAt?: number;
  isPinging: boolean;
  /** True while the current broker doesn't respond to pings. */
  isUnresponsive: boolean;
  /** The connections to other brokers that are being evaluated, by address. */
  readonly candidates: Map<string, Candidate<Connection>>;
  /** For each address that has failed as a candidate: how often, and when it may be tried again. */
  readonly failures: Map<string, { readonly count: number; readonly retryAt: number }>;
  /** The connections with a health check in flight. */
  readonly checksInFlight: Set<Connection>;
  readonly timers: Set<Timer>;
}

/** How long calls that need a leader may go without any response before the first health check. */
const SUSPECT_AFTER_MS = 500;
/** How long a health check may be pending before other brokers are tried. Most elections are over by then. */
const SEARCH_AFTER_MS = 1000;
const HEALTH_CHECK_TIMEOUT_MS = 1500;
/** The interval of the steps of a broker search. Each step dials at most one more broker. */
const SEARCH_TICK_MS = 250;
/**
 * How long the client waits before it moves to a better broker, so that the current broker can still recover.
 * After an outage all brokers respond at about the same time. Without this delay, all clients would move to
 * the fastest one.
 */
const MOVE_DELAY_MS = 100;
/**
 * How long a connection to a candidate broker is kept. The time grows with each failure. Afterwards the
 * address is dialled again, because a load balancer may then pick a better broker.
 */
const CANDIDATE_LIFETIME = { firstMs: 5000, maxMs: 60_000 };
const REDIAL_BACKOFF = { firstMs: 250, maxMs: 5000 };
/**
 * A broker search ends when no call has needed it for this long. A gateway gives up on a call sooner. So a
 * call that is still waiting has been retried within this time, which keeps the search going.
 */
const SEARCH_IDLE_MS = 10_000;
/**
 * After a move to another broker, the former broker has this long to pass a health check. If it passes, the
 * writes in flight there may still get their responses. The time is short, because later writes of their keys
 * wait for that.
 */
const FORMER_BROKER_CHECK_TIMEOUT_MS = 1000;

export class BrokerChoice<Connection extends BrokerConnection = BrokerConnection> {
  readonly transport: MovingTransport;
  /**
   * The health check and its callbacks. If they are not set, the client leaves a broker only when that broker
   * is unresponsive.
   */
  health: Health | undefined;
  #current: Connection;
  #search: Search<Connection> | undefined;
  /**
   * The time since which calls have been waiting for a leader without any response. `undefined` if none is
   * waiting.
   */
  #waitingSince: number | undefined;
  #suspicionTimer: Timer | undefined;

  constructor(
    initialConnection: Connection,
    private readonly brokers: Brokers<Connection>,
    private readonly clock: Clock,
  ) {
    this.#current = initialConnection;
    this.transport = new MovingTransport(initialConnection.transport);
    this.transport.onStatus((status) => {
      if (status !== "closed") return;
      this.#suspicionTimer?.cancel();
      this.#endSearch();
    });
  }

  get current(): Connection {
    return this.#current;
  }

  /** Called for each call that needs a leader. */
  expectLeader(): void {
    const now = this.clock.now();
    if (this.#search !== undefined) this.#search.lastNeededAt = now;
    this.#waitingSince ??= now;
    if (this.#suspicionTimer === undefined && this.#search === undefined)
      this.#scheduleSuspicion(SUSPECT_AFTER_MS);
  }

  /** Called when a leader has answered through the present broker. */
  served(): void {
    this.#waitingSince = undefined;
    if (this.#search !== undefined) this.#endSearch();
    this.health?.served();
  }

  /**
   * Starts a search for a better broker. Called when there is a sign that the current broker can't reach a
   * leader.
   */
  doubt(): void {
    if (this.health !== undefined) this.#beginSearch();
  }

  /** Called repeatedly while a broker doesn't respond to pings. */
  silent(connection: Connection): void {
    if (connection !== this.#current) return;
    const search = this.#beginSearch();
    if (search !== undefined) search.isUnresponsive = true;
  }

  #scheduleSuspicion(delayMs: number): void {
    if (this.transport.status === "closed") return;
    this.#suspicionTimer = this.clock.setTimer(delayMs, () => {
      this.#suspicionTimer = undefined;
      if (this.#waitingSince === undefined) return;
      const remainingMs = this.#waitingSince + SUSPECT_AFTER_MS - this.clock.now();
      if (remainingMs > 0) this.#scheduleSuspicion(remainingMs);
      else this.doubt();
    });
  }

  #beginSearch(): Search<Connection> | undefined {
    if (this.transport.status === "closed") return undefined;
    const now = this.clock.now();
    if (this.#search !== undefined) return Object.assign(this.#search, { lastNeededAt: now });
    const search: Search<Connection> = (this.#search = {
      lastNeededAt: now,
      isPinging: false,
      isUnresponsive: false,
      candidates: new Map(),
      failures: new Map(),
      checksInFlight: new Set(),
      timers: new Set(),
    });
    this.#setSearchTimer(search, 0, () => this.#tick(search));
    return search;
  }

  #endSearch(): void {
    const search = this.#search;
    this.#search = this.#waitingSince = undefined;
    for (const timer of search?.timers ?? []) timer.cancel();
    for (const address of search?.candidates.keys() ?? []) this.#dropCandidate(search!, address);
  }

  #setSearchTimer(search: Search<Connection>, delayMs: number, task: () => void): void {
    const timer = this.clock.setTimer(delayMs, () => {
      search.timers.delete(timer);
      task();
    });
    search.timers.add(timer);
  }

  #tick(search: Search<Connection>): void {
    const now = this.clock.now();
    if (now - search.lastNeededAt >= SEARCH_IDLE_MS) return this.#endSearch();
    this.#setSearchTimer(search, SEARCH_TICK_MS, () => this.#tick(search));
    this.#checkOnce(search, this.#current, () => this.served());
    if (search.pongAt === undefined || search.isUnresponsive) this.#ping(search);
    for (const [address, { connection, since }] of search.candidates) {
      if (connection === undefined) continue;
      if (now - since >= backOffMs(CANDIDATE_LIFETIME, 1 + (search.failures.get(address)?.count ?? 0)))
        this.#dropCandidate(search, address);
      else this.#evaluateCandidate(search, address, connection);
    }
    const isStalled = search.isUnresponsive || now - (search.pongAt ?? now) >= SEARCH_AFTER_MS;
    // A broken connection already tries all brokers by itself.
    if (isStalled && this.transport.status === "connected") this.#dialNext(search);
  }

  #ping(search: Search<Connection>): void {
    if (search.isPinging) return;
    search.isPinging = true;
    this.#current.transport.flush().then(
      () => Object.assign(search, { pongAt: this.clock.now(), isUnresponsive: false, isPinging: false }),
      () => Object.assign(search, { isUnresponsive: false, isPinging: false }),
    );
  }

  #dialNext(search: Search<Connection>): void {
    const now = this.clock.now();
    const retryAt = (address: string): number => search.failures.get(address)?.retryAt ?? -Infinity;
    const [address] = this.brokers
      .addresses()
      .filter((address) => !search.candidates.has(address) && retryAt(address) <= now)
      .sort((a, b) => retryAt(a) - retryAt(b) || 0);
    if (address === undefined) return;
    const candidate: Candidate<Connection> = { since: now };
    search.candidates.set(address, candidate);
    this.brokers.dial(address, !search.isUnresponsive).then(
      (connection) => {
        if (search !== this.#search) return void connection.transport[Symbol.asyncDispose]();
        candidate.connection = connection;
        this.#evaluateCandidate(search, address, connection);
      },
      () => this.#dropCandidate(search, address),
    );
  }

  /**
   * Moves to a candidate if it is better than the current broker. Any broker is better than an unresponsive
   * one, because serializable reads and diagnostics need no leader.
   */
  #evaluateCandidate(search: Search<Connection>, address: string, connection: Connection): void {
    const moveAfterDelayIf = (isBetter: () => boolean): void =>
      this.#setSearchTimer(search, MOVE_DELAY_MS, () => {
        const isStillCandidate = search.candidates.get(address)?.connection === connection;
        if (isStillCandidate && connection.transport.status === "connected" && isBetter())
          this.#move(search, address);
      });
    if (search.isUnresponsive) moveAfterDelayIf(() => search.isUnresponsive);
    else this.#checkOnce(search, connection, () => moveAfterDelayIf(() => true));
  }

  #dropCandidate(search: Search<Connection>, address: string): void {
    void search.candidates.get(address)?.connection?.transport[Symbol.asyncDispose]();
    search.candidates.delete(address);
    const failureCount = (search.failures.get(address)?.count ?? 0) + 1;
    search.failures.set(address, {
      count: failureCount,
      retryAt: this.clock.now() + backOffMs(REDIAL_BACKOFF, failureCount),
    });
  }

  #move(search: Search<Connection>, address: string): void {
    const formerConnection = this.#current;
    this.#current = search.candidates.get(address)!.connection!;
    search.candidates.delete(address);
    this.#endSearch();
    const oldConnection = this.transport.moveTo(this.#current.transport);
    this.health?.moved();
    if (oldConnection.isClosed || this.health === undefined) return oldConnection.giveUp();
    // If the former broker reaches a leader after all, its connection stays open until the writes in flight
    // there have ended or timed out.
    this.health.check(
      formerConnection,
      { timeoutMs: FORMER_BROKER_CHECK_TIMEOUT_MS, waitsForLeader: false },
      (isServing) => {
        if (!isServing) oldConnection.giveUp();
      },
    );
  }

  #checkOnce(search: Search<Connection>, connection: Connection, onHealthy: () => void): void {
    if (search.checksInFlight.has(connection) || this.health === undefined) return;
    search.checksInFlight.add(connection);
    this.health.check(
      connection,
      { timeoutMs: HEALTH_CHECK_TIMEOUT_MS, waitsForLeader: true },
      (isServing) => {
        search.checksInFlight.delete(connection);
        if (isServing && search === this.#search) onHealthy();
      },
    );
  }
}
