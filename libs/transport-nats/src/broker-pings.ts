import { type Clock, type Timer, everyBeat } from "@quorate/base";

export interface BrokerPingsOptions {
  readonly intervalMs: number;
  /** The number of unanswered pings after which the connection is stale, at the next ping. */
  readonly outMax: number;
}

export interface BrokerPingsDependencies {
  readonly clock: Clock;
  readonly isConnected: () => boolean;
  /** Resolves with the broker's answer. Rejects if the connection has ended. */
  readonly ping: () => Promise<void>;
  /** Counts the bytes that have come from the broker. */
  readonly receivedBytes: () => number;
  readonly stale: () => void;
}

/**
 * Finds out whether a broker still answers. The library can do this too, but each connection would wake the process at moments of its
 * own, and a member has six.
 */
export class BrokerPings {
  readonly #beat: Timer;
  /** Pings without an answer, in a row. */
  #unanswered = 0;
  #receivedBytes = 0;

  constructor(
    private readonly options: BrokerPingsOptions,
    private readonly dependencies: BrokerPingsDependencies,
  ) {
    this.#beat = everyBeat(dependencies.clock, options.intervalMs, () => this.#next());
  }

  stop(): void {
    this.#beat.cancel();
  }

  #next(): void {
    const { isConnected, ping, receivedBytes, stale } = this.dependencies;
    // On a slow link, an answer waits behind a large message. So any byte shows that the broker lives.
    if (receivedBytes() !== this.#receivedBytes) this.#unanswered = 0;
    this.#receivedBytes = receivedBytes();
    const isStale = this.#unanswered >= this.options.outMax;
    if (isStale || !isConnected()) this.#unanswered = 0;
    if (!isConnected()) return;
    if (isStale) return stale();
    this.#unanswered += 1;
    const answered = (): void => {
      this.#unanswered = 0;
    };
    ping().then(answered, answered); // without a connection, no answer is missing
  }
}
