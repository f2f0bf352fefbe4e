import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";

export interface BrokerPingsOptions {
  readonly pingIntervalMs?: number;
  /** The number of unanswered pings after which a connection is stale, at the next ping. */
  readonly pingOutMax?: number;
}

export interface PingedConnection {
  readonly isConnected: () => boolean;
  /** Resolves with the broker's response. Rejects if the connection has ended. */
  readonly ping: () => Promise<void>;
  /** Counts the bytes that have come from the broker. */
  readonly receivedBytes: () => number;
  readonly onStale: () => void;
}

interface PingState {
  readonly connection: PingedConnection;
  /** Pings without a response, in a row. */
  unanswered: number;
  receivedBytes: number;
}

const INTERVAL_MS = 500;
const UNANSWERED_PINGS_MAX = 2;
/**
 * Each connection is pinged once within this many intervals. Otherwise the broker would ping it after its
 * `ping_interval` of 2 s, and wake the process at another moment.
 */
const INTERVALS_PER_CYCLE = 3;

/**
 * Pings a broker to detect that it hangs. The `nats` library can do this too, but each connection would wake
 * the process at moments of its own, and a member has six. The connections to one broker are pinged
 * round-robin, until one of them misses a pong.
 */
export class BrokerPings {
  #states: PingState[] = [];
  #timer: Timer | undefined;
  #roundRobinIndex = 0;

  constructor(
    private readonly options: BrokerPingsOptions,
    private readonly clock: Clock,
  ) {}

  /** True if there is a connection, and the broker has answered all pings before the latest. */
  get haveResponses(): boolean {
    const connected = this.#connected();
    return connected.length > 0 && connected.every(({ unanswered }) => unanswered <= 1);
  }

  add(connection: PingedConnection): void {
    this.#states.push({ connection, unanswered: 0, receivedBytes: 0 });
    this.#timer ??= setAlignedInterval(this.clock, this.options.pingIntervalMs ?? INTERVAL_MS, () =>
      this.#tick(),
    );
  }

  remove(connection: PingedConnection): void {
    this.#states = this.#states.filter((state) => state.connection !== connection);
    if (this.#states.length > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #connected(): PingState[] {
    return this.#states.filter(({ connection }) => connection.isConnected());
  }

  #tick(): void {
    for (const state of this.#states) {
      const bytes = state.connection.receivedBytes();
      // On a slow link, a response waits behind a large message. So any byte shows that the broker lives.
      if (bytes !== state.receivedBytes || !state.connection.isConnected()) state.unanswered = 0;
      state.receivedBytes = bytes;
    }
    const connected = this.#connected();
    const isResponseMissing = connected.some(({ unanswered }) => unanswered > 0);
    const count = isResponseMissing ? connected.length : Math.ceil(connected.length / INTERVALS_PER_CYCLE);
    for (let pinged = 0; pinged < count; pinged += 1) {
      this.#roundRobinIndex = (this.#roundRobinIndex + 1) % connected.length;
      this.#pingOrGiveUp(connected[this.#roundRobinIndex]!);
    }
  }

  #pingOrGiveUp(state: PingState): void {
    const resetCount = (): void => {
      state.unanswered = 0;
    };
    if (state.unanswered >= (this.options.pingOutMax ?? UNANSWERED_PINGS_MAX)) {
      resetCount();
      return state.connection.onStale();
    }
    state.unanswered += 1;
    state.connection.ping().then(resetCount, resetCount); // without a connection, no response is missing
  }
}
