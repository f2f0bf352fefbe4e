import type { Clock, Timer } from "@quorate/base";

/**
 * The keepalive times of etcdctl. Its gRPC library pings at most every 10 seconds, because servers drop
 * clients that ping more often.
 */
const PING_AFTER_SECONDS = 10;
const PING_TIMEOUT_SECONDS = 6;

export interface ProbedConnection {
  readonly hasCalls: () => boolean;
  readonly ping: () => void;
  readonly giveUp: () => void;
}

/** Notices a server whose machine has died without closing the connection. */
export class ServerProbe {
  /**
   * The seconds since the server last sent something. They are counted in ticks, so the time in which this
   * process was suspended doesn't count against the server.
   */
  #idleSeconds = 0;
  #timer: Timer;

  constructor(
    private readonly clock: Clock,
    private readonly connection: ProbedConnection,
  ) {
    this.#timer = clock.setTimer(1000, this.#tick);
  }

  /** Called for everything that the server sends. */
  recordActivity(): void {
    this.#idleSeconds = 0;
  }

  stop(): void {
    this.#timer.cancel();
  }

  readonly #tick = (): void => {
    // etcd allows pings only while calls are running.
    if (this.#idleSeconds >= PING_AFTER_SECONDS || this.connection.hasCalls()) this.#idleSeconds += 1;
    if (this.#idleSeconds === PING_AFTER_SECONDS + PING_TIMEOUT_SECONDS) return this.connection.giveUp();
    if (this.#idleSeconds === PING_AFTER_SECONDS) this.connection.ping();
    this.#timer = this.clock.setTimer(1000, this.#tick);
  };
}
