/**
 * Decides to which broker the client is connected.
 *
 * A broker that answers pings may still be useless: its member is cut off from the quorum. And a broker that is silent may only pause, so
 * that a reconnect would turn calls that are about to succeed into unknown outcomes. Neither can be told from this one connection. So the
 * client never gives a connection up on suspicion. It opens others beside it, and moves only to one that proves to be better.
 *
 * The proof is a health check from end to end, which only a leader with a quorum answers. Checks
 * are sent only while calls wait in vain, and one at a time on each connection. So their number doesn't depend on the load.
 */
import { backOffMs, type Clock, type Timer } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import { MovingTransport } from "./moving-transport";

/** A connection to one broker. It reconnects by itself when its socket breaks. */
export interface BrokerConnection {
  readonly transport: Transport;
  /** Sends health checks to a gateway that answers. One that hangs would cast doubt on a healthy broker. */
  readonly checks: Pick<Transport, "request">;
  /** Whether a token may be sent there. */
  readonly isPrivate: () => boolean;
}

export interface Brokers<Connection extends BrokerConnection> {
  /** The addresses that are worth a try. One may lead to several brokers, as that of a load balancer does. */
  readonly addresses: () => readonly string[];
  /**
   * Rejects if no suitable broker answers there.
   *
   * @param isOtherWanted The present broker is of no use. A second connection to it helps only if the first one is dead.
   */
  readonly dial: (address: string, isOtherWanted: boolean) => Promise<Connection>;
}

/** Calls `done` once. Unless it `waitsForLeader`, it fails at once at a member that knows of none. */
export type HealthCheck = (
  connection: BrokerConnection,
  options: { readonly timeoutMs: number; readonly waitsForLeader: boolean },
  done: (isServing: boolean) => void,
) => void;

/** How to look for a leader, and whom to tell when one can be reached, or the client has moved. */
export interface Health {
  readonly check: HealthCheck;
  readonly served: () => void;
  readonly moved: () => void;
}

interface Candidate<Connection> {
  /** `undefined` while it is being dialled. */
  connection?: Connection;
  readonly since: number;
}

/** The time from the first doubt until the client is served again, or no call waits any more. */
interface Search<Connection> {
  wantedAt: number;
  /** When the present broker has answered a ping. Before that, a health check may only be stuck behind large messages. */
  pongAt?: number;
  isPinging: boolean;
  isSilent: boolean;
  /** By address. */
  readonly candidates: Map<string, Candidate<Connection>>;
  readonly failures: Map<string, { readonly count: number; readonly retryAt: number }>;
  /** The connections with a health check in flight. */
  readonly checked: Set<Connection>;
  readonly timers: Set<Timer>;
}

/** Calls that need a leader may wait so long without any response, before the first health check. */
const DOUBT_MS = 500;
/** So long a health check may wait, before other brokers are tried. Most elections are over by then. */
const SEARCH_AFTER_MS = 1000;
const CHECK_MS = 1500;
/** One more broker is dialled in each tick. */
const TICK_MS = 250;
/** After an outage, all brokers answer at about the same time. This head start keeps the clients from all moving to the fastest. */
const STAY_MS = 100;
/** A candidate is dialled anew after these times, because its address may lead to a better broker. */
const CANDIDATE = { firstMs: 5000, maxMs: 60_000 };
const REDIAL = { firstMs: 250, maxMs: 5000 };
/** Longer than a gateway works on a call, so that a call which still waits has renewed the doubt. */
const UNWANTED_MS = 10_000;
/** After a move, the former broker has this time to prove that its writes can still be answered. */
const DRAIN_MS = 2000;

export class BrokerChoice<Connection extends BrokerConnection = BrokerConnection> {
  readonly transport: MovingTransport;
  /** Without it, the client leaves only a broker that is silent. */
  health: Health | undefined;
  #current: Connection;
  #search: Search<Connection> | undefined;
  /** Since when calls have waited for a leader, without a response to any of them. */
  #waitingSince: number | undefined;
  #doubtTimer: Timer | undefined;

  constructor(
    first: Connection,
    private readonly brokers: Brokers<Connection>,
    private readonly clock: Clock,
  ) {
    this.#current = first;
    this.transport = new MovingTransport(first.transport);
    this.transport.onStatus((status) => {
      if (status !== "closed") return;
      this.#doubtTimer?.cancel();
      this.#endSearch();
    });
  }

  get current(): Connection {
    return this.#current;
  }

  /** Called for each call that needs a leader. */
  expectLeader(): void {
    const now = this.clock.now();
    if (this.#search !== undefined) this.#search.wantedAt = now;
    this.#waitingSince ??= now;
    if (this.#doubtTimer === undefined && this.#search === undefined) this.#doubtIn(DOUBT_MS);
  }

  /** Called when a leader has answered through the present broker. */
  served(): void {
    this.#waitingSince = undefined;
    if (this.#search !== undefined) this.#endSearch();
    this.health?.served();
  }

  /** Called when the present broker may not reach a leader. */
  doubt(): void {
    if (this.health !== undefined) this.#beginSearch();
  }

  /** Called again and again while a broker answers no ping. */
  silent(connection: Connection): void {
    if (connection !== this.#current) return;
    const search = this.#beginSearch();
    if (search !== undefined) search.isSilent = true;
  }

  #doubtIn(delayMs: number): void {
    if (this.transport.status === "closed") return;
    this.#doubtTimer = this.clock.setTimer(delayMs, () => {
      this.#doubtTimer = undefined;
      if (this.#waitingSince === undefined) return;
      const leftMs = this.#waitingSince + DOUBT_MS - this.clock.now();
      if (leftMs > 0) this.#doubtIn(leftMs);
      else this.doubt();
    });
  }

  #beginSearch(): Search<Connection> | undefined {
    if (this.transport.status === "closed") return undefined;
    const wantedAt = this.clock.now();
    if (this.#search !== undefined) return Object.assign(this.#search, { wantedAt });
    const search: Search<Connection> = (this.#search = {
      wantedAt,
      isPinging: false,
      isSilent: false,
      candidates: new Map(),
      failures: new Map(),
      checked: new Set(),
      timers: new Set(),
    });
    this.#after(search, 0, () => this.#tick(search));
    return search;
  }

  #endSearch(): void {
    const search = this.#search;
    this.#search = this.#waitingSince = undefined;
    for (const timer of search?.timers ?? []) timer.cancel();
    for (const address of search?.candidates.keys() ?? []) this.#drop(search!, address);
  }

  #after(search: Search<Connection>, delayMs: number, task: () => void): void {
    const timer = this.clock.setTimer(delayMs, () => {
      search.timers.delete(timer);
      task();
    });
    search.timers.add(timer);
  }

  #tick(search: Search<Connection>): void {
    const now = this.clock.now();
    if (now - search.wantedAt >= UNWANTED_MS) return this.#endSearch();
    this.#after(search, TICK_MS, () => this.#tick(search));
    this.#checkOnce(search, this.#current, () => this.served());
    if (search.pongAt === undefined || search.isSilent) this.#ping(search);
    for (const [address, { connection, since }] of search.candidates) {
      if (connection === undefined) continue;
      if (now - since >= backOffMs(CANDIDATE, 1 + (search.failures.get(address)?.count ?? 0)))
        this.#drop(search, address);
      else this.#examine(search, address, connection);
    }
    const isStalled = search.isSilent || now - (search.pongAt ?? now) >= SEARCH_AFTER_MS;
    // A connection that is broken already tries all brokers by itself.
    if (isStalled && this.transport.status === "connected") this.#dialNext(search);
  }

  #ping(search: Search<Connection>): void {
    if (search.isPinging) return;
    search.isPinging = true;
    this.#current.transport.flush().then(
      () => Object.assign(search, { pongAt: this.clock.now(), isSilent: false, isPinging: false }),
      () => Object.assign(search, { isSilent: false, isPinging: false }),
    );
  }

  #dialNext(search: Search<Connection>): void {
    const now = this.clock.now();
    const retryAt = (address: string): number => search.failures.get(address)?.retryAt ?? -Infinity;
    const [address] = this.brokers
      .addresses()
      .filter((one) => !search.candidates.has(one) && retryAt(one) <= now)
      .sort((one, other) => retryAt(one) - retryAt(other) || 0);
    if (address === undefined) return;
    const candidate: Candidate<Connection> = { since: now };
    search.candidates.set(address, candidate);
    this.brokers.dial(address, !search.isSilent).then(
      (connection) => {
        if (search !== this.#search) return void connection.transport[Symbol.asyncDispose]();
        candidate.connection = connection;
        this.#examine(search, address, connection);
      },
      () => this.#drop(search, address),
    );
  }

  /** Any broker is better than a silent one, because serializable reads and diagnosis need no leader. */
  #examine(search: Search<Connection>, address: string, connection: Connection): void {
    const moveIf = (isBetter: () => boolean): void =>
      this.#after(search, STAY_MS, () => {
        const isThere = search.candidates.get(address)?.connection === connection;
        if (isThere && connection.transport.status === "connected" && isBetter()) this.#move(search, address);
      });
    if (search.isSilent) moveIf(() => search.isSilent);
    else this.#checkOnce(search, connection, () => moveIf(() => true));
  }

  #drop(search: Search<Connection>, address: string): void {
    void search.candidates.get(address)?.connection?.transport[Symbol.asyncDispose]();
    search.candidates.delete(address);
    const count = (search.failures.get(address)?.count ?? 0) + 1;
    search.failures.set(address, { count, retryAt: this.clock.now() + backOffMs(REDIAL, count) });
  }

  #move(search: Search<Connection>, address: string): void {
    const former = this.#current;
    this.#current = search.candidates.get(address)!.connection!;
    search.candidates.delete(address);
    this.#endSearch();
    const left = this.transport.moveTo(this.#current.transport);
    this.health?.moved();
    if (left.isClosed || this.health === undefined) return left.giveUp();
    // If the former broker reaches a leader after all, its writes keep their connection until their own deadlines.
    this.health.check(former, { timeoutMs: DRAIN_MS, waitsForLeader: false }, (isServing) => {
      if (!isServing) left.giveUp();
    });
  }

  #checkOnce(search: Search<Connection>, connection: Connection, serves: () => void): void {
    if (search.checked.has(connection) || this.health === undefined) return;
    search.checked.add(connection);
    this.health.check(connection, { timeoutMs: CHECK_MS, waitsForLeader: true }, (isServing) => {
      search.checked.delete(connection);
      if (isServing && search === this.#search) serves();
    });
  }
}
