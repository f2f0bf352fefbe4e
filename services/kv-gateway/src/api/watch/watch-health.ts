import type { Clock, Timer } from "@quorate/base";
import type { WatchConnection } from "@quorate/client/internal";
import type { HealthResultCallback } from "@quorate/http-server";

export const NO_FANOUT_MESSAGE = "no fan-out serves watches";

/**
 * The broker may give an attempt to a fan-out that is stuck while another one works. So each round adds an
 * attempt.
 */
const PROBE = { rounds: 10, roundMs: 250 };
/** For this long after a failed probe, callers get its result without waiting for the next one. */
const FAILURE_CACHE_MS = 1000;
/** A stream ends after this many rounds without a fan-out. A restarted one is back sooner. */
const UNSERVED = { rounds: 8, roundMs: 1000 };
/**
 * A stream ends after this many rounds at a fan-out that is cut off. After an outage of the whole cluster,
 * the gateway usually learns within 2 s that it is over.
 */
const CUT_OFF_ROUNDS = 4;

/**
 * A health check for watches: opens a stream at a fan-out as a client's watch does, and waits for its first
 * delivery. The stream has no watcher, so it needs no user and no quorum, and writes nothing. The probe runs
 * only on demand.
 */
export class WatchProbe {
  #waiting: HealthResultCallback[] | undefined;
  #failedAt = -Infinity;
  #isClosed = false;

  constructor(
    private readonly connect: (delivered: () => void) => Pick<WatchConnection, "open" | "close">,
    private readonly clock: Clock,
  ) {}

  check(onResult: HealthResultCallback): void {
    const isRunning = this.#waiting !== undefined;
    const waiting = (this.#waiting ??= []);
    if (this.clock.now() - this.#failedAt < FAILURE_CACHE_MS) {
      this.#failedAt = Infinity; // until the probe ends
      onResult(NO_FANOUT_MESSAGE);
    } else waiting.push(onResult);
    if (!isRunning) this.#probe(waiting);
  }

  /** Stops probing. Called when the gateway stops, because its transport may close before the next round. */
  close(): void {
    this.#isClosed = true;
  }

  #probe(waiting: readonly HealthResultCallback[]): void {
    const attempts: Pick<WatchConnection, "open" | "close">[] = [];
    let timer: Timer | undefined;
    const end = (fault: string | undefined): void => {
      timer?.cancel();
      for (const attempt of attempts) attempt.close();
      this.#waiting = undefined;
      this.#failedAt = fault === undefined ? -Infinity : this.clock.now();
      for (const onResult of waiting) onResult(fault);
    };
    const round = (): void => {
      if (this.#isClosed || attempts.length === PROBE.rounds) return end(NO_FANOUT_MESSAGE);
      timer = this.clock.setTimer(PROBE.roundMs, round);
      const attempt = this.connect(() => end(undefined));
      attempts.push(attempt);
      attempt.open();
    };
    round();
  }
}

export interface UnservedStream {
  /** True while the stream has no fan-out and searches for one. */
  readonly isUnserved: boolean;
  /** True while its fan-out responds, but reaches no leader. */
  readonly isCutOff: boolean;
}

/**
 * Moves streams away from a fan-out that is cut off, and ends those that no fan-out serves although the
 * cluster works. Their clients would mistake the lack of events for a store without changes. While the
 * cluster itself is down, no keys change, and the streams wait for it.
 */
export class UnservedStreamMonitor<Stream extends UnservedStream> {
  /** How many rounds each stream has waited. */
  readonly #rounds = new Map<Stream, number>();
  #timer: Timer | undefined;

  constructor(
    private readonly dependencies: {
      readonly clock: Clock;
      /** Checks whether a leader responds. */
      readonly checkLeader: (timeoutMs: number, done: (checkLeader: boolean) => void) => void;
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
    const { clock, checkLeader, move, giveUp } = this.dependencies;
    this.#timer = clock.setTimer(UNSERVED.roundMs, () => this.#round());
    for (const stream of this.#rounds.keys()) if (!stream.isUnserved && !stream.isCutOff) this.forget(stream);
    if (this.#rounds.size === 0) return;
    checkLeader(UNSERVED.roundMs, (hasLeader) => {
      for (const [stream, rounds] of this.#rounds) {
        this.#rounds.set(stream, hasLeader ? rounds + 1 : 0);
        const hasTimedOut = stream.isUnserved
          ? rounds + 1 >= UNSERVED.rounds
          : stream.isCutOff && rounds + 1 >= CUT_OFF_ROUNDS;
        if (hasLeader && hasTimedOut) giveUp(stream);
        else if (hasLeader && stream.isCutOff && !stream.isUnserved) move(stream);
      }
    });
  }
}
