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
   * 64 random bits, new at each start. They are part of the subjects on which this gateway receives events.
   */
  readonly gateway: bigint;
  /** The id of the fan-out in the same process, if there is one. It is tried first. */
  readonly localFanout?: bigint | undefined;
  /** The interval of progress notifications in milliseconds. Each stream adds up to a tenth at random. */
  readonly watchProgressNotifyMs: number;
  /**
   * The nodes' minimum election timeout in milliseconds. Streams that require a leader check for one at this
   * interval.
   */
  readonly electionTimeoutMs: number;
  /** Responses above this size are split if the client accepts fragments. */
  readonly fragmentBytes: number;
  /** Bytes of events in flight to one stream or waiting for its client. */
  readonly watchStreamWindowBytes: number;
  /**
   * The budget for the windows of all streams: a new stream's window is at most this, divided by the number
   * of streams. Default: no limit.
   */
  readonly watchWindowsBytes?: number | undefined;
  /** The most watchers that one stream may have. */
  readonly watchStreamWatchersMax: number;
  /** Memory for revisions that come in parts, for all streams together. */
  readonly largeAnswerBytesMax: number;
}

export interface WatchApiDependencies {
  /** A separate connection, so that events don't delay requests. */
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

const HEARTBEAT_MS = 1000;
/**
 * The first `streamsMax` streams align their heartbeats to a common grid, on which the process is awake
 * anyway. With more streams, simultaneous heartbeats would delay other work.
 */
const ALIGNED_HEARTBEATS = { gridMs: 500, streamsMax: 200 };
const FANOUT_TIMEOUT_MS = 1000;
/** Half the longest string of the JavaScript engine, because a response may be converted to JSON. */
const WATCH_RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
const SHARED_WINDOW_BYTES_MIN = 16 * 1024;
/**
 * For this long after a fan-out was found to be cut off, the local fan-out isn't preferred, because it may be
 * that one.
 */
const AVOID_LOCAL_FANOUT_MS = 10_000;
const GATEWAY_FLOW = flowOfSender({});

/** Opens watch streams. Each has its own stream from a fan-out. */
export class WatchApi {
  /** Checks whether watches work. */
  readonly probe: WatchProbe;
  readonly #unserved: UnservedStreamMonitor<WatchStream>;
  readonly #streams = new Set<WatchStream>();
  readonly #leaderProbe: LeaderProbe;
  readonly #responseBudget: ResponseBudget;
  readonly #schedulers: WatchSchedulers;
  readonly #openRequests: Pick<Transport, "request">;
  readonly #queuedRequestMemory = { bytes: 0 };
  #openedCount = 0;
  #lastCutOffAt = -Infinity;

  constructor(
    private readonly options: WatchApiOptions,
    private readonly dependencies: WatchApiDependencies,
  ) {
    const { transport, subjects, clock, scheduler, tracker, queries } = dependencies;
    const fanouts = new InstanceChoice({}, transport, clock);
    this.#openRequests = {
      request: (subject, ...args) =>
        (subject === subjects.watchOpen ? fanouts : transport).request(subject, ...args),
    };
    this.#schedulers = createWatchSchedulers(scheduler);
    this.probe = new WatchProbe(
      (delivered) =>
        this.#connect(GATEWAY_FLOW, (_items, _delivery, { isCutOff }) => {
          // Without any leader there are no events to miss.
          if (isCutOff === true && tracker.leader !== undefined) this.#lastCutOffAt = clock.now();
          else delivered();
        }),
      clock,
    );
    this.#unserved = new UnservedStreamMonitor({
      clock,
      checkLeader: (timeoutMs, done) => {
        const member = tracker.leader?.member;
        if (member === undefined) return done(false);
        queries.status(member, timeoutMs, (status) => done(status?.leader !== undefined));
      },
      move: (stream) => {
        this.#lastCutOffAt = clock.now();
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
    // A revision grows only as fast as its client reads, so the others must be able to pass it.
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

  /** The fan-out in the same process. */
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

  /** The lag of the slowest client, and the number of watchers whose clients lag. */
  get lag(): { readonly revisions: number; readonly watchers: number } {
    let revisions = 0;
    let watchers = 0;
    for (const { lagRevisions, watcherCount } of this.#streams) {
      revisions = Math.max(revisions, lagRevisions);
      if (lagRevisions > 0) watchers += watcherCount;
    }
    return { revisions, watchers };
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
    const jitter = 1 + (prng.next() % 1000) / 10_000;
    const stream: WatchStream = new WatchStream(
      {
        flow,
        isInternal: flow === GATEWAY_FLOW,
        progressNotifyMs: watchProgressNotifyMs * jitter,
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
            this.#unserved.lost(stream);
          }),
        startSpan,
        cutOff: () => this.#unserved.lost(stream),
        ended: () => {
          this.#streams.delete(stream);
          this.#unserved.forget(stream);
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

  #newWindowBytes(): number {
    const { watchStreamWindowBytes, watchWindowsBytes = Infinity } = this.options;
    const fairShare = Math.floor(watchWindowsBytes / (this.#streams.size + 1));
    return Math.min(watchStreamWindowBytes, Math.max(SHARED_WINDOW_BYTES_MIN, fairShare));
  }

  #connect(
    flow: FlowKey,
    consumer: ConstructorParameters<typeof WatchConnection>[1]["consumer"],
    lost?: () => void,
  ): WatchConnection {
    const { subjects, prng, clock } = this.dependencies;
    const localFanout =
      clock.now() - this.#lastCutOffAt < AVOID_LOCAL_FANOUT_MS ? undefined : this.options.localFanout;
    this.#openedCount += 1;
    return new WatchConnection(
      {
        share: flow,
        openSubject: subjects.watchOpen,
        nearOpenSubject: localFanout === undefined ? undefined : subjects.watchOpenAt(localFanout),
        controlSubject: (source) => subjects.watchControl(source),
        deliverSubject: subjects.watchDelivery(this.options.gateway, this.#openedCount.toString(36)),
        windowBytes: this.#newWindowBytes(),
        heartbeatMs: HEARTBEAT_MS,
        heartbeatGridMs: this.#streams.size < ALIGNED_HEARTBEATS.streamsMax ? ALIGNED_HEARTBEATS.gridMs : 1,
        answerMs: FANOUT_TIMEOUT_MS,
      },
      {
        ...this.dependencies,
        requests: this.#openRequests,
        newStreamId: () => ((BigInt(prng.next()) << 32n) | BigInt(prng.next())) as StreamId,
        consumer,
        lost,
      },
    );
  }
}
