import type { Clock, Timer, Instant } from "@quorate/base";
import type { Http2Connection } from "./http2/connection";
import { ErrorCode } from "./http2/frames";

/** etcd's `--grpc-keepalive-*`, in milliseconds. */
export interface KeepaliveOptions {
  /** The shortest interval between pings of a client with running calls. 0 selects grpc-go's default. */
  readonly minTimeMs: number;
  /**
   * The server pings a client that has been idle for this time. 0 selects grpc-go's defaults, for `timeoutMs`
   * too.
   */
  readonly intervalMs: number;
  /** How long the client may take to answer before it is disconnected. */
  readonly timeoutMs: number;
}

const HOUR_MS = 60 * 60 * 1000;

/** etcd's defaults. */
export const KEEPALIVE: KeepaliveOptions = {
  minTimeMs: 5000,
  intervalMs: 2 * HOUR_MS,
  timeoutMs: 20_000,
};
/** grpc-go's own defaults. They apply where etcd passes no value on. */
const GRPC_MIN_TIME_MS = 5 * 60 * 1000;
const GRPC_INTERVAL_MS_MIN = 1000;
/** How often a client without running calls may ping. */
const IDLE_MIN_TIME_MS = 2 * HOUR_MS;

/**
 * Finds dead clients, and disconnects those that ping too often. As in etcd, clients with TLS may ping as
 * often as they like: Go's HTTP server serves them there, which doesn't count pings.
 */
export function keepAlive(
  connection: Http2Connection,
  options: KeepaliveOptions,
  clock: Clock,
  isEncrypted: boolean,
): void {
  const { intervalMs, timeoutMs } = options;
  const isSet = intervalMs > 0 && timeoutMs > 0;
  pingWhenIdle(connection, clock, isSet ? options : KEEPALIVE);
  if (!isEncrypted) limitPings(connection, clock, options.minTimeMs || GRPC_MIN_TIME_MS);
}

function limitPings(connection: Http2Connection, clock: Clock, minMs: number): void {
  const guard = new PingGuard({ minMs, idleMinMs: IDLE_MIN_TIME_MS });
  let responseFrames = 0;
  connection.on("ping", () => {
    if (connection.responseFrames > responseFrames) guard.recordDataSent();
    responseFrames = connection.responseFrames;
    if (!guard.recordPing(clock.now(), connection.streamCount > 0) || connection.destroyed) return;
    connection.goaway(ErrorCode.ENHANCE_YOUR_CALM, Buffer.from("too_many_pings"));
    connection.destroy();
  });
}

function pingWhenIdle(connection: Http2Connection, clock: Clock, options: KeepaliveOptions): void {
  const intervalMs = Math.max(options.intervalMs, GRPC_INTERVAL_MS_MIN);
  let timer: Timer;
  const wait = (): void => {
    const idleMs = clock.now() - connection.receivedAt;
    timer = clock.setTimer(Math.max(0, intervalMs - idleMs), check);
  };
  const check = (): void => {
    const { receivedAt } = connection;
    if (clock.now() - receivedAt < intervalMs) return wait();
    connection.ping();
    timer = clock.setTimer(options.timeoutMs, () => {
      if (connection.receivedAt > receivedAt) wait();
      else connection.destroy();
    });
  };
  wait();
  connection.on("close", () => timer.cancel());
}

export interface PingGuardOptions {
  /** The shortest interval between pings of a client with running calls, in milliseconds. */
  readonly minMs: number;
  /** The shortest interval between pings of a client without running calls. */
  readonly idleMinMs: number;
}

/** The number of early pings that are tolerated. The next one closes the connection. */
const STRIKES_MAX = 2;

/**
 * Counts a client's pings, as grpc-go does for etcd. A client that pings too often wastes the server's time,
 * so its connection is closed with `too_many_pings`. gRPC libraries then ping less often.
 */
export class PingGuard {
  #strikes = 0;
  #pingedAt: Instant | undefined;

  constructor(private readonly options: PingGuardOptions) {}

  /** Called when data was sent. Resets the count, because clients may ping then to measure the connection. */
  recordDataSent(): void {
    this.#strikes = 0;
    this.#pingedAt = undefined;
  }

  /** @returns True if the connection must be closed. */
  recordPing(now: Instant, hasCalls: boolean): boolean {
    const { minMs, idleMinMs } = this.options;
    const previousPingAt = this.#pingedAt;
    this.#pingedAt = now;
    if (previousPingAt === undefined || now - previousPingAt >= (hasCalls ? minMs : idleMinMs)) return false;
    this.#strikes += 1;
    return this.#strikes > STRIKES_MAX;
  }
}
