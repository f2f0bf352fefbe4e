import type { Clock, Timer } from "@quorate/base";
import type { WatchConnection } from "@quorate/client/internal";
import type { HealthVerdict } from "@quorate/http-server";

export const NO_FANOUT = "no fan-out serves watches";

/** The broker may give an attempt to a fan-out that is stuck while another one works. So each round adds an attempt. */
const PROBE = { rounds: 10, roundMs: 250 };
/** For this long after a failed probe, callers get its result without waiting for the next one. */
const FAULT_KEPT_MS = 1000;
/** A stream ends after this many rounds without a fan-out. A restarted one is back sooner. */
const UNSERVED = { rounds: 8, roundMs: 1000 };
/** The rounds at a fan-out that is cut off. After an outage of the whole cluster, the gateway usually hears within 2 s that this is over. */
const CUT_OFF_ROUNDS = 4;

/**
 * Opens a stream at a fan-out as a client's watch does, and waits for its first delivery. The stream has no watcher, so it needs no
 * user and no majority, and writes nothing. It runs only when somebody asks.
 */
export class WatchProbe {
  #waiting: HealthVerdict[] | undefined;
  #failedAt = -Infinity;
  #isClosed = false;

  constructor(
    private readonly connect: (delivered: () => void) => Pick<WatchConnection, "open" | "close">,
    private readonly clock: Clock,
  ) {}

  check(verdict: HealthVerdict): void {
    const isRunning = this.#waiting !== undefined;
    const waiting = (this.#waiting ??= []);
    if (this.clock.now() - this.#failedAt < FAULT_KEPT_MS) {
      this.#failedAt = Infinity; // until the probe ends
      verdict(NO_FANOUT);
    } else waiting.push(verdict);
    if (!isRunning) this.#probe(waiting);
  }

  /** The gateway stops, and its transport may close before the next round. */
  close(): void {
    this.#isClosed = true;
  }

  #probe(waiting: readonly HealthVerdict[]): void {
    const attempts: Pick<WatchConnection, "open" | "close">[] = [];
    let timer: Timer | undefined;
    const end = (fault: string | undefined): void => {
      timer?.cancel();
      for (const attempt of attempts) attempt.close();
      this.#waiting = undefined;
      this.#failedAt = fault === undefined ? -Infinity : this.clock.now();
      for (const verdict of waiting) verdict(fault);
    };
    const round = (): void => {
      if (this.#isClosed || attempts.length === PROBE.rounds) return end(NO_FANOUT);
      timer = this.clock.setTimer(PROBE.roundMs, round);
      const attempt = this.connect(() => end(undefined));
      attempts.push(attempt);
      attempt.open();
    };
    round();
  }
}

export interface UnservedStream {
  /** True while it looks for a fan-out. */
  readonly isUnserved: boolean;
  /** True while its fan-out answers, but reaches no leader. */
  readonly isCutOff: boolean;
}

/**
 * Moves streams away from a fan-out that is cut off, and ends those that no fan-out serves although the cluster works. Their clients would take the silence for a store without
 * changes. While the cluster itself is away, nothing changes, and the streams wait for it.
 */
export class UnservedStreams<Stream extends UnservedStream> {
  /** The rounds that each has waited. */
  readonly #rounds = new Map<Stream, number>();
  #timer: Timer | undefined;

  constructor(
    private readonly dependencies: {
      readonly clock: Clock;
      /** Asks whether a leader answers. */
      readonly isLed: (timeoutMs: number, tell: (isLed: boolean) => void) => void;
      /** Asks a stream to leave its fan-out, which is cut off from a leader that this gateway reaches. */
      readonly move: (stream: Stream) => void;
      readonly giveUp: (stream: Stream) => void;
    },
  ) {}

  lost(stream: Stream): void {
    this.#rounds.set(stream, 0);
    this.#timer ??= this.dependencies.clock.setTimer(UNSERVED.roundMs, () => this.#round());
  }

  forget(stream: Stream): void {
    this.#rounds.delete(stream);
    if (this.#rounds.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #round(): void {
    const { clock, isLed, move, giveUp } = this.dependencies;
    this.#timer = clock.setTimer(UNSERVED.roundMs, () => this.#round());
    for (const stream of this.#rounds.keys()) if (!stream.isUnserved && !stream.isCutOff) this.forget(stream);
    if (this.#rounds.size === 0) return;
    isLed(UNSERVED.roundMs, (led) => {
      for (const [stream, rounds] of this.#rounds) {
        this.#rounds.set(stream, led ? rounds + 1 : 0);
        const isOver = stream.isUnserved
          ? rounds + 1 >= UNSERVED.rounds
          : stream.isCutOff && rounds + 1 >= CUT_OFF_ROUNDS;
        if (led && isOver) giveUp(stream);
        else if (led && stream.isCutOff && !stream.isUnserved) move(stream);
      }
    });
  }
}
