import type { Clock, Timer } from "@quorate/base";
import type { WatchConnection } from "@quorate/client/internal";
import type { HealthResultCallback } from "@quorate/http-server";

export const NO_FANOUT_MESSAGE = "no fan-out serves watches";

/**
 * The watch health probe runs up to `rounds` rounds, `roundMs` apart. Each round opens one more stream,
 * because the broker may route an attempt to a stuck fan-out while another fan-out works.
 */
const PROBE_SCHEDULE = { rounds: 10, roundMs: 250 };
/**
 * For this long after a failed probe, a health check fails immediately instead of waiting for the next probe.
 */
const FAILURE_CACHE_MS = 1000;
/**
 * A watch stream without a fan-out is checked every `roundMs`, and is ended after `rounds` checks. That is
 * longer than a fan-out needs to restart.
 */
const UNSERVED_STREAM_CHECKS = { rounds: 8, roundMs: 1000 };
/**
 * A watch stream is ended after this many checks (one per second) at a fan-out that can't reach the leader.
 * This leaves a margin: the end of a cluster-wide outage usually reaches the gateway within 2 s.
 */
const CUT_OFF_ROUNDS_MAX = 4;

/**
 * A health check for watches: opens a stream at a fan-out as a client's watch does, and waits for its first
 * delivery. The stream has no watcher, so it needs no user and no quorum, and writes nothing. The probe runs
 * only on demand.
 */
export class WatchProbe {
  #waitingCallbacks: HealthResultCallback[] | undefined;
  #failedAt = -Infinity;
  #isClosed = false;

  constructor(
    private readonly connect: (delivered: () => void) => Pick<WatchConnection, "open" | "close">,
    private readonly clock: Clock,
  ) {}

  check(onResult: HealthResultCallback): void {
    const isRunning = this.#waitingCallbacks !== undefined;
    const waitingCallbacks = (this.#waitingCallbacks ??= []);
    if (this.clock.now() - this.#failedAt < FAILURE_CACHE_MS) {
      this.#failedAt = Infinity; // keeps the cached failure until the running probe ends
      onResult(NO_FANOUT_MESSAGE);
    } else waitingCallbacks.push(onResult);
    if (!isRunning) this.#probe(waitingCallbacks);
  }

  /** Stops probing. Called when the gateway stops, because its transport may close before the next round. */
  close(): void {
    this.#isClosed = true;
  }

  #probe(waitingCallbacks: readonly HealthResultCallback[]): void {
    const attempts: Pick<WatchConnection, "open" | "close">[] = [];
    let timer: Timer | undefined;
    const finishProbe = (fault: string | undefined): void => {
      timer?.cancel();
      for (const attempt of attempts) attempt.close();
      this.#waitingCallbacks = undefined;
      this.#failedAt = fault === undefined ? -Infinity : this.clock.now();
      for (const onResult of waitingCallbacks) onResult(fault);
    };
    const runRound = (): void => {
      if (this.#isClosed || attempts.length === PROBE_SCHEDULE.rounds) return finishProbe(NO_FANOUT_MESSAGE);
      timer = this.clock.setTimer(PROBE_SCHEDULE.roundMs, runRound);
      const attempt = this.connect(() => finishProbe(undefined));
      attempts.push(attempt);
      attempt.open();
    };
    runRound();
  }
}

export interface UnservedStream {
  /** True while the stream has no fan-out and searches for one. */
  readonly isUnserved: boolean;
  /** True while the stream's fan-out responds, but reports that it can't reach a leader. */
  readonly isCutOff: boolean;
}

/**
 * Monitors the watch streams that get no events although the cluster works. A stream whose fan-out can't
 * reach the leader is moved to another fan-out. A stream that no fan-out serves is ended, because its client
 * would otherwise assume that no keys change. While the cluster has no leader, no keys change, so the streams
 * just wait.
 */
export class UnservedStreamMonitor<Stream extends UnservedStream> {
  /**
   * For each monitored stream, the number of consecutive checks in which it was not served although the
   * cluster had a leader.
   */
  readonly #roundsByStream = new Map<Stream, number>();
  #timer: Timer | undefined;

  constructor(
    private readonly dependencies: {
      readonly clock: Clock;
      /** Checks whether a leader responds. */
      readonly checkLeader: (timeoutMs: number, done: (checkLeader: boolean) => void) => void;
      /**
       * Moves a stream to another fan-out. Called when the gateway reaches the leader but the stream's
       * fan-out doesn't.
       */
      readonly move: (stream: Stream) => void;
      readonly giveUp: (stream: Stream) => void;
    },
  ) {}

  lost(stream: Stream): void {
    this.#roundsByStream.set(stream, 0);
    this.#timer ??= this.dependencies.clock.setTimer(UNSERVED_STREAM_CHECKS.roundMs, () =>
      this.#checkStreams(),
    );
  }

  forget(stream: Stream): void {
    this.#roundsByStream.delete(stream);
    if (this.#roundsByStream.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #checkStreams(): void {
    const { clock, checkLeader, move, giveUp } = this.dependencies;
    this.#timer = clock.setTimer(UNSERVED_STREAM_CHECKS.roundMs, () => this.#checkStreams());
    for (const stream of this.#roundsByStream.keys())
      if (!stream.isUnserved && !stream.isCutOff) this.forget(stream);
    if (this.#roundsByStream.size === 0) return;
    checkLeader(UNSERVED_STREAM_CHECKS.roundMs, (hasLeader) => {
      for (const [stream, rounds] of this.#roundsByStream) {
        this.#roundsByStream.set(stream, hasLeader ? rounds + 1 : 0);
        const hasTimedOut = stream.isUnserved
          ? rounds + 1 >= UNSERVED_STREAM_CHECKS.rounds
          : stream.isCutOff && rounds + 1 >= CUT_OFF_ROUNDS_MAX;
        if (hasLeader && hasTimedOut) giveUp(stream);
        else if (hasLeader && stream.isCutOff && !stream.isUnserved) move(stream);
      }
    });
  }
}
