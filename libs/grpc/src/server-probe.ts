import type { Clock, Timer } from "@quorate/base";

/** The times of etcdctl. Its gRPC library pings at most every 10 seconds, because servers drop clients that ping more often. */
const PING_AFTER_SECONDS = 10;
const ANSWER_SECONDS = 6;

export interface ProbedConnection {
  readonly hasCalls: () => boolean;
  readonly ping: () => void;
  readonly giveUp: () => void;
}

/** Notices a server whose machine has died without closing the connection. */
export class ServerProbe {
  /** Ticks are counted, so the time in which this process was suspended doesn't count against the server. */
  #silentSeconds = 0;
  #timer: Timer;

  constructor(
    private readonly clock: Clock,
    private readonly connection: ProbedConnection,
  ) {
    this.#timer = clock.setTimer(1000, this.#tick);
  }

  /** Called for everything that the server sends. */
  heard(): void {
    this.#silentSeconds = 0;
  }

  stop(): void {
    this.#timer.cancel();
  }

  readonly #tick = (): void => {
    // etcd allows pings only while calls are running.
    if (this.#silentSeconds >= PING_AFTER_SECONDS || this.connection.hasCalls()) this.#silentSeconds += 1;
    if (this.#silentSeconds === PING_AFTER_SECONDS + ANSWER_SECONDS) return this.connection.giveUp();
    if (this.#silentSeconds === PING_AFTER_SECONDS) this.connection.ping();
    this.#timer = this.clock.setTimer(1000, this.#tick);
  };
}
