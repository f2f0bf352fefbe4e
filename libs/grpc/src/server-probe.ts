import type { Clock, Timer } from "@quorate/base";

/**
 * How long the server may be silent before it is pinged. This value and the timeout below are those of
 * etcdctl. Its gRPC library pings at most every 10 seconds, because servers disconnect clients that ping more
 * often.
 */
const PING_AFTER_SECONDS = 10;
const PING_TIMEOUT_SECONDS = 6;

export interface ProbedConnection {
  readonly hasCalls: () => boolean;
  readonly ping: () => void;
  /** Closes the connection. Called when the server hasn't answered a ping in time. */
  readonly giveUp: () => void;
}

/**
 * Client-side keepalive: pings an idle server, to detect that its machine has died without closing the
 * connection.
 */
export class ServerProbe {
  /**
   * The seconds since the server last sent something. The seconds are counted in timer ticks, so a period in
   * which this process was suspended doesn't count as server silence.
   */
  #idleSeconds = 0;
  #timer: Timer;

  constructor(
    private readonly clock: Clock,
    private readonly connection: ProbedConnection,
  ) {
    this.#timer = clock.setTimer(1000, this.#tick);
  }

  /** Resets the idle time. Called whenever something arrives from the server. */
  recordActivity(): void {
    this.#idleSeconds = 0;
  }

  stop(): void {
    this.#timer.cancel();
  }

  readonly #tick = (): void => {
    // Idle time accumulates only while calls are running or a ping is outstanding, because etcd allows pings
    // only during calls.
    if (this.#idleSeconds >= PING_AFTER_SECONDS || this.connection.hasCalls()) this.#idleSeconds += 1;
    if (this.#idleSeconds === PING_AFTER_SECONDS + PING_TIMEOUT_SECONDS) return this.connection.giveUp();
    if (this.#idleSeconds === PING_AFTER_SECONDS) this.connection.ping();
    this.#timer = this.clock.setTimer(1000, this.#tick);
  };
}
