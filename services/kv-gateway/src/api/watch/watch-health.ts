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
 * A watch stream without a fan-out is checked every `roundMs`, and is ended after `rounds` checks. All the
 * checks together take longer than a fan-out needs to restart.
 */
const UNSERVED_STREAM_CHECKS = { rounds: 8, roundMs: 1000 };
/**
 * A watch stream is ended after this many checks (one per second) in which its fan-out reports that it can't
 * reach the leader. The limit leaves time for the fan-out to recover from a cluster-wide outage: the gateway
 * usually hears of that recovery within 2 s.
 */
const LEADERLESS_FANOUT_CHECKS_MAX = 4;

/**
 * A health check for watches: opens a stream at a fan-out as a client's watch does, and waits for its first
 * delivery. The stream has no watcher, so it needs no user and no quorum, and writes nothing. The probe runs
 * only on demand.
 */
export class WatchProbe {
  /** The callbacks that wait for the result of the running probe. `undefined` while no probe runs. */
  #waitingCallbacks: HealthResultCallback[] | undefined;
  #lastProbeFailedAt = -Infinity;
  #isClosed = false;

  constructor(
    private readonly connect: (delivered: () => void) => Pick<WatchConnection, "open" | "close">,
    private readonly clock: Clock,
  ) {}

  check(onResult: HealthResultCallback): void {
    const isRunning = this.#waitingCallbacks !== undefined;
    const waitingCallbacks = (this.#waitingCallbacks ??= []);
    if (this.clock.now() - this.#lastProbeFailedAt < FAILURE_CACHE_MS) {
      this.#lastProbeFailedAt = Infinity; // keeps the cached failure until the running probe ends
      onResult(NO_FANOUT_MESSAGE);
    } else waitingCallbacks.push(onResult);
    if (!isRunning) this.#probe(waitingCallbacks);
  }

  /** Stops probing. Called when the gateway stops, because its transport may close before the next round. */
  close(): void {
    this.#isClosed = true;
  }

  #probe(waitingCallbacks: readonly HealthResultCallback[]): void {
    const probeStreams: Pick<WatchConnection, "open" | "close">[] = [];
    let timer: Timer | undefined;
    const finishProbe = (failureMessage: string | undefined): void => {
      timer?.cancel();
      for (const probeStream of probeStreams) probeStream.close();
      this.#waitingCallbacks = undefined;
      this.#lastProbeFailedAt = failureMessage === undefined ? -Infinity : this.clock.now();
      for (const onResult of waitingCallbacks) onResult(failureMessage);
    };
    const runRound = (): void => {
      if (this.#isClosed || probeStreams.length === PROBE_SCHEDULE.rounds)
        return finishProbe(NO_FANOUT_MESSAGE);
      timer = this.clock.setTimer(PROBE_SCHEDULE.roundMs, runRound);
      const probeStream = this.connect(() => finishProbe(undefined));
      probeStreams.push(probeStream);
      probeStream.open();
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
  readonly #failedChecksByStream = new Map<Stream, number>();
  #timer: Timer | undefined;

  constructor(
    private readonly dependencies: {
      readonly clock: Clock;
      /** Checks whether a leader responds. */
      readonly checkLeader: (timeoutMs: number, done: (hasLeader: boolean) => void) => void;
      /**
       * Moves a stream to another fan-out. Called when the gateway reaches the leader but the stream's
       * fan-out doesn't.
       */
      readonly move: (stream: Stream) => void;
      /** Ends a stream that has got no events for too long. */
      readonly giveUp: (stream: Stream) => void;
    },
  ) {}

  /** Starts to monitor a stream that has lost its fan-out, or whose fan-out has lost the leader. */
  lost(stream: Stream): void {
    this.#failedChecksByStream.set(stream, 0);
    this.#timer ??= this.dependencies.clock.setTimer(UNSERVED_STREAM_CHECKS.roundMs, () =>
      this.#checkStreams(),
    );
  }

  forget(stream: Stream): void {
    this.#failedChecksByStream.delete(stream);
    if (this.#failedChecksByStream.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #checkStreams(): void {
    const { clock, checkLeader, move, giveUp } = this.dependencies;
    this.#timer = clock.setTimer(UNSERVED_STREAM_CHECKS.roundMs, () => this.#checkStreams());
    for (const stream of this.#failedChecksByStream.keys())
      if (!stream.isUnserved && !stream.isCutOff) this.forget(stream);
    if (this.#failedChecksByStream.size === 0) return;
    checkLeader(UNSERVED_STREAM_CHECKS.roundMs, (hasLeader) => {
      for (const [stream, failedChecks] of this.#failedChecksByStream) {
        this.#failedChecksByStream.set(stream, hasLeader ? failedChecks + 1 : 0);
        const hasTimedOut = stream.isUnserved
          ? failedChecks + 1 >= UNSERVED_STREAM_CHECKS.rounds
          : stream.isCutOff && failedChecks + 1 >= LEADERLESS_FANOUT_CHECKS_MAX;
        if (hasLeader && hasTimedOut) giveUp(stream);
        else if (hasLeader && stream.isCutOff && !stream.isUnserved) move(stream);
      }
    });
  }
}
