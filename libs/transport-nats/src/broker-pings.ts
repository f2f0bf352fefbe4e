import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";

export interface BrokerPingsOptions {
  readonly pingIntervalMs?: number;
  /** After this many unanswered pings, the connection is declared stale when the next ping is due. */
  readonly pingOutMax?: number;
}

export interface PingedConnection {
  readonly isConnected: () => boolean;
  /** Resolves with the broker's response. Rejects if the connection has ended. */
  readonly ping: () => Promise<void>;
  /** Returns the total number of bytes received from the broker. */
  readonly receivedBytes: () => number;
  readonly onStale: () => void;
}

interface PingState {
  readonly connection: PingedConnection;
  /** Pings without a response, in a row. */
  unanswered: number;
  /** The connection's total of received bytes at the last tick. */
  receivedBytes: number;
}

const PING_INTERVAL_MS = 500;
const UNANSWERED_PINGS_MAX = 2;
/**
 * Each connection is pinged at least once within this many ping intervals. Otherwise the broker would ping
 * the idle connection after its `ping_interval` of 2 s, which would wake this process an extra time.
 */
const PING_INTERVALS_PER_CYCLE = 3;

/**
 * Pings a broker to detect that it hangs. The `nats` library can do this too, but there each connection has
 * its own timer that wakes the process, and a member has six connections. Here the connections to one broker
 * share a timer and are pinged round-robin. Once a connection misses a pong, all connections are pinged. If
 * nothing arrives on any of them, they are all given up together.
 */
export class BrokerPings {
  #pingStates: PingState[] = [];
  #timer: Timer | undefined;
  #roundRobinIndex = 0;
  /** Whether anything has arrived on any connection since the last tick. */
  #hasReceived = false;
  /** For how many ticks in a row a ping was outstanding, and nothing has arrived. */
  #silentTicks = 0;

  constructor(
    private readonly options: BrokerPingsOptions,
    private readonly clock: Clock,
  ) {}

  /**
   * True if at least one connection is up, and the broker has answered all pings except possibly the latest
   * of each connection.
   */
  get haveResponses(): boolean {
    const connected = this.#connectedPingStates();
    return connected.length > 0 && connected.every(({ unanswered }) => unanswered <= 1);
  }

  add(connection: PingedConnection): void {
    this.#pingStates.push({ connection, unanswered: 0, receivedBytes: 0 });
    this.#timer ??= setAlignedInterval(this.clock, this.options.pingIntervalMs ?? PING_INTERVAL_MS, () =>
      this.#tick(),
    );
  }

  remove(connection: PingedConnection): void {
    this.#pingStates = this.#pingStates.filter((state) => state.connection !== connection);
    if (this.#pingStates.length > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #connectedPingStates(): PingState[] {
    return this.#pingStates.filter(({ connection }) => connection.isConnected());
  }

  #tick(): void {
    for (const state of this.#pingStates) {
      const bytes = state.connection.receivedBytes();
      if (bytes !== state.receivedBytes) this.#hasReceived = true;
      // On a slow link, a pong may be queued behind a large message. So any received byte counts as proof
      // that the broker is alive.
      if (bytes !== state.receivedBytes || !state.connection.isConnected()) state.unanswered = 0;
      state.receivedBytes = bytes;
    }
    const connected = this.#connectedPingStates();
    const isResponseMissing = connected.some(({ unanswered }) => unanswered > 0);
    this.#silentTicks = isResponseMissing && !this.#hasReceived ? this.#silentTicks + 1 : 0;
    this.#hasReceived = false;
    for (const state of connected) state.unanswered = Math.max(state.unanswered, this.#silentTicks);
    const pingCount = isResponseMissing
      ? connected.length
      : Math.ceil(connected.length / PING_INTERVALS_PER_CYCLE);
    for (let pinged = 0; pinged < pingCount; pinged += 1) {
      this.#roundRobinIndex = (this.#roundRobinIndex + 1) % connected.length;
      this.#pingOrGiveUp(connected[this.#roundRobinIndex]!);
    }
  }

  #pingOrGiveUp(state: PingState): void {
    const resetUnansweredCount = (): void => {
      state.unanswered = 0;
    };
    if (state.unanswered >= (this.options.pingOutMax ?? UNANSWERED_PINGS_MAX)) {
      resetUnansweredCount();
      return state.connection.onStale();
    }
    state.unanswered += 1;
    // A ping that fails because the connection has ended doesn't count as unanswered.
    state.connection.ping().then(() => {
      this.#hasReceived = true;
      resetUnansweredCount();
    }, resetUnansweredCount);
  }
}
