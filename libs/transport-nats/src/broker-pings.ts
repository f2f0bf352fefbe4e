import { type Clock, type Timer, everyBeat } from "@quorate/base";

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
  readonly stale: () => void;
}

interface PingState {
  readonly connection: PingedConnection;
  /** Pings without a response, in a row. */
  unanswered: number;
  receivedBytes: number;
}

const INTERVAL_MS = 500;
const OUT_MAX = 2;
/** Each connection has its turn within this many intervals. After its `ping_interval` of 2 s, the broker would ping it at another moment. */
const TURN_INTERVALS = 3;

/**
 * Finds out whether a broker still answers. The library can do this too, but each connection would wake the process at moments of its
 * own, and a member has six. Connections to one broker take turns, until one of them misses a response.
 */
export class BrokerPings {
  #states: PingState[] = [];
  #beat: Timer | undefined;
  #turn = 0;

  constructor(
    private readonly options: BrokerPingsOptions,
    private readonly clock: Clock,
  ) {}

  /** True if there is a connection, and the broker has answered all pings before the latest. */
  get areAnswered(): boolean {
    const connected = this.#connected();
    return connected.length > 0 && connected.every(({ unanswered }) => unanswered <= 1);
  }

  add(connection: PingedConnection): void {
    this.#states.push({ connection, unanswered: 0, receivedBytes: 0 });
    this.#beat ??= everyBeat(this.clock, this.options.pingIntervalMs ?? INTERVAL_MS, () => this.#next());
  }

  remove(connection: PingedConnection): void {
    this.#states = this.#states.filter((state) => state.connection !== connection);
    if (this.#states.length > 0) return;
    this.#beat?.cancel();
    this.#beat = undefined;
  }

  #connected(): PingState[] {
    return this.#states.filter(({ connection }) => connection.isConnected());
  }

  #next(): void {
    for (const state of this.#states) {
      const bytes = state.connection.receivedBytes();
      // On a slow link, a response waits behind a large message. So any byte shows that the broker lives.
      if (bytes !== state.receivedBytes || !state.connection.isConnected()) state.unanswered = 0;
      state.receivedBytes = bytes;
    }
    const connected = this.#connected();
    const isAnswerMissing = connected.some(({ unanswered }) => unanswered > 0);
    const count = isAnswerMissing ? connected.length : Math.ceil(connected.length / TURN_INTERVALS);
    for (let asked = 0; asked < count; asked += 1) {
      this.#turn = (this.#turn + 1) % connected.length;
      this.#pingOrGiveUp(connected[this.#turn]!);
    }
  }

  #pingOrGiveUp(state: PingState): void {
    const forget = (): void => {
      state.unanswered = 0;
    };
    if (state.unanswered >= (this.options.pingOutMax ?? OUT_MAX)) {
      forget();
      return state.connection.stale();
    }
    state.unanswered += 1;
    state.connection.ping().then(forget, forget); // without a connection, no response is missing
  }
}
