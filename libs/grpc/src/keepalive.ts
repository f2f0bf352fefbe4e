import type { Clock, Timer, Instant } from "@quorate/base";
import type { Http2Connection } from "./http2/connection";
import { ErrorCode } from "./http2/frames";

/** etcd's `--grpc-keepalive-*`, in milliseconds. */
export interface KeepaliveOptions {
  /**
   * The shortest allowed interval between the pings of a client that has running calls. 0 selects grpc-go's
   * default.
   */
  readonly minTimeMs: number;
  /**
   * The server pings a client that has been idle for this time. If this is 0, grpc-go's defaults apply for
   * both this interval and `timeoutMs`.
   */
  readonly intervalMs: number;
  /** How long the client may take to acknowledge a ping before the server disconnects the client. */
  readonly timeoutMs: number;
}

const HOUR_MS = 60 * 60 * 1000;

/** etcd's defaults. */
export const DEFAULT_KEEPALIVE: KeepaliveOptions = {
  minTimeMs: 5000,
  intervalMs: 2 * HOUR_MS,
  timeoutMs: 20_000,
};
/** grpc-go's own keepalive defaults, which apply when etcd doesn't configure a value. */
const GRPC_GO_PING_INTERVAL_MS_MIN = 5 * 60 * 1000;
const GRPC_INTERVAL_MS_MIN = 1000;
/** The minimum interval between the pings of a client without running calls. */
const IDLE_PING_INTERVAL_MS_MIN = 2 * HOUR_MS;

/**
 * Detects dead clients with keepalive pings, and disconnects clients that ping too often. TLS clients may
 * ping as often as they like. That matches etcd, which serves them with Go's HTTP server and so doesn't count
 * their pings.
 */
export function keepAlive(
  connection: Http2Connection,
  options: KeepaliveOptions,
  clock: Clock,
  isEncrypted: boolean,
): void {
  const { intervalMs, timeoutMs } = options;
  const isKeepaliveConfigured = intervalMs > 0 && timeoutMs > 0;
  pingWhenIdle(connection, clock, isKeepaliveConfigured ? options : DEFAULT_KEEPALIVE);
  if (!isEncrypted) limitPings(connection, clock, options.minTimeMs || GRPC_GO_PING_INTERVAL_MS_MIN);
}

function limitPings(connection: Http2Connection, clock: Clock, minIntervalMs: number): void {
  const guard = new PingGuard({ minMs: minIntervalMs, idleMinMs: IDLE_PING_INTERVAL_MS_MIN });
  let framesAtLastPing = 0;
  connection.on("ping", () => {
    if (connection.responseFrames > framesAtLastPing) guard.recordDataSent();
    framesAtLastPing = connection.responseFrames;
    if (!guard.recordPing(clock.now(), connection.streamCount > 0) || connection.destroyed) return;
    connection.goaway(ErrorCode.ENHANCE_YOUR_CALM, Buffer.from("too_many_pings"));
    connection.destroy();
  });
}

function pingWhenIdle(connection: Http2Connection, clock: Clock, options: KeepaliveOptions): void {
  const intervalMs = Math.max(options.intervalMs, GRPC_INTERVAL_MS_MIN);
  let timer: Timer;
  const scheduleIdleCheck = (): void => {
    const idleMs = clock.now() - connection.receivedAt;
    timer = clock.setTimer(Math.max(0, intervalMs - idleMs), pingIfIdle);
  };
  const pingIfIdle = (): void => {
    const { receivedAt } = connection;
    if (clock.now() - receivedAt < intervalMs) return scheduleIdleCheck();
    connection.ping();
    timer = clock.setTimer(options.timeoutMs, () => {
      if (connection.receivedAt > receivedAt) scheduleIdleCheck();
      else connection.destroy();
    });
  };
  scheduleIdleCheck();
  connection.on("close", () => timer.cancel());
}

export interface PingGuardOptions {
  /** The shortest interval between pings of a client with running calls, in milliseconds. */
  readonly minMs: number;
  /** The shortest interval between pings of a client without running calls. */
  readonly idleMinMs: number;
}

/** How many too-frequent pings are tolerated. One more such ping closes the connection. */
const STRIKES_MAX = 2;

/**
 * Counts a client's pings, as grpc-go does for etcd. A client that pings too often wastes the server's time,
 * so its connection is closed with `too_many_pings`. gRPC libraries then ping less often.
 */
export class PingGuard {
  #tooFrequentPingCount = 0;
  #lastPingAt: Instant | undefined;

  constructor(private readonly options: PingGuardOptions) {}

  /**
   * Called when the server has sent data. Resets the count of too-frequent pings, because a client that
   * receives data may ping to estimate the bandwidth.
   */
  recordDataSent(): void {
    this.#tooFrequentPingCount = 0;
    this.#lastPingAt = undefined;
  }

  /**
   * Records a ping from the client.
   *
   * @returns True if the client has pinged too often, so the connection must be closed.
   */
  recordPing(now: Instant, hasCalls: boolean): boolean {
    const { minMs, idleMinMs } = this.options;
    const previousPingAt = this.#lastPingAt;
    this.#lastPingAt = now;
    if (previousPingAt === undefined || now - previousPingAt >= (hasCalls ? minMs : idleMinMs)) return false;
    this.#tooFrequentPingCount += 1;
    return this.#tooFrequentPingCount > STRIKES_MAX;
  }
}
