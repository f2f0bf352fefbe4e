import type { Clock, Timer } from "@quorate/base";

/** Calls all its tasks at the same moments, so that a process wakes once for all of them. */
class CommonBeat {
  readonly #tasks = new Set<() => void>();
  #timer: Timer | undefined;

  constructor(private readonly intervalMs: number) {}

  /** Calls `task` at each beat. The first one may come at once. */
  add(task: () => void, clock: Clock): Timer {
    this.#tasks.add(task);
    this.#timer ??= clock.setTimer(this.intervalMs, () => this.#beat(clock));
    return {
      cancel: () => {
        this.#tasks.delete(task);
        if (this.#tasks.size > 0) return;
        this.#timer?.cancel();
        this.#timer = undefined;
      },
    };
  }

  #beat(clock: Clock): void {
    this.#timer = clock.setTimer(this.intervalMs, () => this.#beat(clock));
    for (const task of [...this.#tasks]) task();
  }
}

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
  readonly stale: () => void;
}

/** By interval. All connections of a process share them. */
const beats = new Map<number, CommonBeat>();

/**
 * Finds out whether a broker still answers. The library can do this too, but each connection would wake the process at moments of its
 * own, and a member has six.
 */
export class BrokerPings {
  readonly #beat: Timer;
  /** Pings without an answer, in a row. */
  #unanswered = 0;

  constructor(
    private readonly options: BrokerPingsOptions,
    private readonly dependencies: BrokerPingsDependencies,
  ) {
    const { intervalMs } = options;
    let beat = beats.get(intervalMs);
    if (beat === undefined) beats.set(intervalMs, (beat = new CommonBeat(intervalMs)));
    this.#beat = beat.add(() => this.#next(), dependencies.clock);
  }

  stop(): void {
    this.#beat.cancel();
  }

  #next(): void {
    const { isConnected, ping, stale } = this.dependencies;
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
