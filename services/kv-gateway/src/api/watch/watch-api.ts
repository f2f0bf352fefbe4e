import { WatchConnection } from "@quorate/client/internal";
import type { Clock, Prng, Scheduler } from "@quorate/base";
import type { ClientMemory } from "@quorate/memory";
import { flowOfSender, type FlowKey } from "@quorate/protocol";
import type { WatcherQuotas } from "@quorate/tokens";
import { InstanceChoice, type Transport } from "@quorate/transport";
import type { StreamId } from "@quorate/watch";
import type { RespondAs, Subjects } from "@quorate/wire";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { NodeQueries } from "../../routing/node-queries";
import { ResponseBudget } from "../response-budget";
import type { WatchableRanges } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import { NO_FANOUT_MESSAGE, UnservedStreamMonitor, WatchProbe } from "./watch-health";
import { WatchStream, type WatchSink, type WatchStreamDependencies } from "./watch-stream";
import { createWatchSchedulers, type WatchSchedulers } from "./watch-schedulers";
import { LeaderProbe } from "./leader-probe";

export interface WatchApiOptions {
  /**
   * The gateway's id: 64 random bits that are new at each start. The id is part of the NATS subjects on which
   * this gateway receives events.
   */
  readonly gateway: bigint;
  /** The id of the fan-out in the same process, if there is one. It is tried first. */
  readonly localFanout?: bigint | undefined;
  /**
   * The interval of progress notifications in milliseconds. Each stream lengthens it by a random 0 to 10%.
   */
  readonly watchProgressNotifyMs: number;
  /**
   * The nodes' minimum election timeout in milliseconds. Streams that require a leader check for one at this
   * interval.
   */
  readonly electionTimeoutMs: number;
  /** Responses above this size are split if the client accepts fragments. */
  readonly fragmentBytes: number;
  /**
   * The flow-control window of one watch stream: the maximum bytes of events that are in flight from the
   * fan-out or waiting for the client.
   */
  readonly watchStreamWindowBytes: number;
  /**
   * The total budget for the flow-control windows of all streams, in bytes. A new stream's window is at most
   * this value divided by the number of streams. Default: no limit.
   */
  readonly watchWindowsBytes?: number | undefined;
  /** The maximum number of watchers in one stream. */
  readonly watchStreamWatchersMax: number;
  /**
   * The memory budget, shared by all streams, for buffering revisions that are so large that they arrive in
   * parts.
   */
  readonly largeAnswerBytesMax: number;
}

export interface WatchApiDependencies {
  /** A separate NATS connection for watch events, so that events don't delay requests. */
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly tracker: LeaderTracker;
  readonly queries: NodeQueries;
  /** Returns the member id to put into response headers. */
  readonly answerAs: () => RespondAs;
  readonly newestSeen: WatchStreamDependencies["newestSeen"];
  readonly quotas?: Pick<WatcherQuotas, "isActive" | "reserve">;
  readonly clientMemory?: ClientMemory | undefined;
}

const STREAM_HEARTBEAT_INTERVAL_MS = 1000;
/**
 * The first `streamsMax` watch streams send their heartbeats at multiples of `gridMs`, when the process wakes
 * up anyway. Further streams are not aligned, because too many simultaneous heartbeats would delay other
 * work.
 */
const ALIGNED_HEARTBEATS = { gridMs: 500, streamsMax: 200 };
const FANOUT_RESPONSE_TIMEOUT_MS = 1000;
/**
 * The default maximum size of a watch response. It is half of V8's maximum string length, because a response
 * may be converted to JSON.
 */
const WATCH_RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
/** The smallest share of the flow-control budget that a watch stream gets, however many streams are open. */
const STREAM_WINDOW_BYTES_MIN = 16 * 1024;
/**
 * How long new streams stop preferring the fan-out in this process, after some fan-out has lost contact with
 * the leader. The local fan-out may be the one that has lost contact.
 */
const AVOID_LOCAL_FANOUT_MS = 10_000;
/** The fair-queue flow of the watch streams that the gateway opens for itself. */
const GATEWAY_FLOW = flowOfSender({});

/**
 * Opens and tracks the clients' watch streams. Each client stream gets its events through its own stream from
 * a fan-out.
 */
export class WatchApi {
  /** Checks whether watches work. */
  readonly probe: WatchProbe;
  /** Moves or ends the streams that get no events, because they have no working fan-out. */
  readonly #unservedStreamMonitor: UnservedStreamMonitor<WatchStream>;
  readonly #streams = new Set<WatchStream>();
  readonly #leaderProbe: LeaderProbe;
  readonly #responseBudget: ResponseBudget;
  readonly #schedulers: WatchSchedulers;
  /** Sends requests to the fan-outs. For a request that opens a stream, it also chooses the fan-out. */
  readonly #fanoutRequester: Pick<Transport, "request">;
  readonly #queuedRequestMemory = { bytes: 0 };
  #openedConnectionCount = 0;
  /** When a fan-out was last found to have no contact with the leader. */
  #lastFanoutCutOffAt = -Infinity;

  constructor(
    private readonly options: WatchApiOptions,
    private readonly dependencies: WatchApiDependencies,
  ) {
    const { transport, subjects, clock, scheduler, tracker, queries } = dependencies;
    const fanoutChoice = new InstanceChoice({}, transport, clock);
    this.#fanoutRequester = {
      request: (subject, ...args) =>
        (subject === subjects.watchOpen ? fanoutChoice : transport).request(subject, ...args),
    };
    this.#schedulers = createWatchSchedulers(scheduler);
    this.probe = new WatchProbe(
      (onDelivered) =>
        this.#connect(GATEWAY_FLOW, (_items, _delivery, { isCutOff }) => {
          // A fan-out that can't reach the leader fails the probe only if the cluster has a leader. Without a
          // leader there are no events to miss.
          if (isCutOff === true && tracker.leader !== undefined) this.#lastFanoutCutOffAt = clock.now();
          else onDelivered();
        }),
      clock,
    );
    this.#unservedStreamMonitor = new UnservedStreamMonitor({
      clock,
      checkLeader: (timeoutMs, done) => {
        const member = tracker.leader?.member;
        if (member === undefined) return done(false);
        queries.status(member, timeoutMs, (status) => done(status?.leader !== undefined));
      },
      move: (stream) => {
        this.#lastFanoutCutOffAt = clock.now();
        stream.move();
      },
      giveUp: (stream) =>
        stream.fail(
          definiteFailure(
            stream.requiresLeader ? "no-fanout-told" : "no-fanout",
            `quorate: ${NO_FANOUT_MESSAGE}`,
          ),
        ),
    });
    // A large revision is buffered only as fast as its client reads. So the other streams may use the whole
    // budget meanwhile, instead of waiting for a slow client.
    this.#responseBudget = new ResponseBudget({ bytesMax: options.largeAnswerBytesMax, behindFraction: 1 });
    this.#leaderProbe = new LeaderProbe(options.electionTimeoutMs, { clock, tracker, queries });
    tracker.onLoss(() => {
      for (const stream of [...this.#streams])
        if (stream.requiresLeader) stream.fail(definiteFailure("no-leader"));
    });
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  /** The id of the fan-out in the same process, if there is one. */
  get localFanout(): bigint | undefined {
    return this.options.localFanout;
  }

  get watcherCount(): number {
    let count = 0;
    for (const stream of this.#streams) count += stream.watcherCount;
    return count;
  }

  watchersByUser(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const stream of this.#streams) {
      const user = stream.watcherCount > 0 ? stream.user : undefined;
      if (user !== undefined) counts.set(user, (counts.get(user) ?? 0) + stream.watcherCount);
    }
    return counts;
  }

  /**
   * How far slow clients lag. `revisions` is the lag of the slowest client, and `watchers` is the number of
   * watchers whose clients lag.
   */
  get lag(): { readonly revisions: number; readonly watchers: number } {
    let maxLagRevisions = 0;
    let laggingWatcherCount = 0;
    for (const { lagRevisions, watcherCount } of this.#streams) {
      maxLagRevisions = Math.max(maxLagRevisions, lagRevisions);
      if (lagRevisions > 0) laggingWatcherCount += watcherCount;
    }
    return { revisions: maxLagRevisions, watchers: laggingWatcherCount };
  }

  /**
   * Opens a watch stream. Returns `undefined` if it has failed at once.
   *
   * @param requireLeader Ends the stream if there is no leader now, or none for longer than a failover takes.
   * @param startSpan Set if the watchers of this stream may be traced.
   * @param responseBytesMax The largest response that the caller accepts.
   * @param watchable The ranges that the caller may watch. `undefined`: all.
   * @param flow The caller. Default: the gateway itself.
   */
  open(
    sink: WatchSink,
    requireLeader: boolean,
    startSpan?: WatchStreamDependencies["startSpan"],
    responseBytesMax = WATCH_RESPONSE_BYTES_MAX,
    watchable?: WatchableRanges,
    flow = GATEWAY_FLOW,
  ): WatchStream | undefined {
    const { prng, tracker, clock, answerAs: headerMemberId, newestSeen } = this.dependencies;
    if (requireLeader && tracker.isLeaderMissing) {
      sink.fail(definiteFailure("no-leader"));
      return undefined;
    }
    const { watchProgressNotifyMs, fragmentBytes, watchStreamWatchersMax } = this.options;
    const jitterFactor = 1 + (prng.next() % 1000) / 10_000;
    const stream: WatchStream = new WatchStream(
      {
        flow,
        isInternal: flow === GATEWAY_FLOW,
        progressNotifyMs: watchProgressNotifyMs * jitterFactor,
        requiresLeader: requireLeader,
        fragmentBytes,
        responseBytesMax,
        watchersMax: watchStreamWatchersMax,
      },
      {
        clock,
        sink,
        answerAs: headerMemberId,
        newestSeen,
        responseBudget: this.#responseBudget,
        schedulers: this.#schedulers,
        queuedRequestMemory: this.#queuedRequestMemory,
        memory: this.dependencies.clientMemory,
        watchable,
        quotas: this.dependencies.quotas,
        connect: (consumer) =>
          this.#connect(flow, consumer, () => {
            stream.fanoutLost();
            this.#unservedStreamMonitor.lost(stream);
          }),
        startSpan,
        cutOff: () => this.#unservedStreamMonitor.lost(stream),
        ended: () => {
          this.#streams.delete(stream);
          this.#unservedStreamMonitor.forget(stream);
          if (requireLeader) this.#leaderProbe.release();
        },
      },
    );
    if (requireLeader) this.#leaderProbe.acquire();
    this.#streams.add(stream);
    return stream;
  }

  /** Ends every stream. Clients reconnect to another gateway. */
  close(): void {
    this.probe.close();
    for (const stream of [...this.#streams]) stream.fail(definiteFailure("stopped"));
  }

  #windowBytesForNewStream(): number {
    const { watchStreamWindowBytes, watchWindowsBytes = Infinity } = this.options;
    const fairShare = Math.floor(watchWindowsBytes / (this.#streams.size + 1));
    return Math.min(watchStreamWindowBytes, Math.max(STREAM_WINDOW_BYTES_MIN, fairShare));
  }

  #connect(
    flow: FlowKey,
    consumer: ConstructorParameters<typeof WatchConnection>[1]["consumer"],
    onFanoutLost?: () => void,
  ): WatchConnection {
    const { subjects, prng, clock } = this.dependencies;
    const localFanout =
      clock.now() - this.#lastFanoutCutOffAt < AVOID_LOCAL_FANOUT_MS ? undefined : this.options.localFanout;
    this.#openedConnectionCount += 1;
    return new WatchConnection(
      {
        share: flow,
        openSubject: subjects.watchOpen,
        nearOpenSubject: localFanout === undefined ? undefined : subjects.watchOpenAt(localFanout),
        controlSubject: (source) => subjects.watchControl(source),
        deliverSubject: subjects.watchDelivery(
          this.options.gateway,
          this.#openedConnectionCount.toString(36),
        ),
        windowBytes: this.#windowBytesForNewStream(),
        heartbeatMs: STREAM_HEARTBEAT_INTERVAL_MS,
        heartbeatGridMs: this.#streams.size < ALIGNED_HEARTBEATS.streamsMax ? ALIGNED_HEARTBEATS.gridMs : 1,
        answerMs: FANOUT_RESPONSE_TIMEOUT_MS,
      },
      {
        ...this.dependencies,
        requests: this.#fanoutRequester,
        newStreamId: () => ((BigInt(prng.next()) << 32n) | BigInt(prng.next())) as StreamId,
        consumer,
        lost: onFanoutLost,
      },
    );
  }
}
