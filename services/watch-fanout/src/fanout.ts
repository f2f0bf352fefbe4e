import {
  type Clock,
  EMPTY_BYTES,
  Mailbox,
  type Scheduler,
  type Timer,
  setAlignedInterval,
} from "@quorate/base";
import { FairScheduler } from "@quorate/fair";
import type { NamedWatchers } from "@quorate/inspection";
import { NO_PRESSURE, type ClientMemory, type MemoryPressure } from "@quorate/memory";
import type { Revision } from "@quorate/mvcc";
import { logRequestBug } from "@quorate/service";
import {
  guardTelemetry,
  QUORATE_VERSION,
  traceContextOf,
  type Logger,
  type TraceContext,
  type Tracer,
} from "@quorate/telemetry";
import { parseAuthorization, WatcherQuotas, type TokenProvider } from "@quorate/tokens";
import {
  hasWildcard,
  headerOf,
  type Headers,
  isSendable,
  publishPayload,
  type InboundMessage,
  type InstanceOptions,
  type ServiceHandle,
  type Subscription,
  takesParts,
  type Transport,
  serviceErrorHeaders,
} from "@quorate/transport";
import type { SourceId } from "@quorate/watch";
import { isServiceInbox, type Subjects } from "@quorate/wire";
import { GrpcCode } from "@quorate/grpc";
import {
  ANONYMOUS_INBOX,
  BATCH_ENTRIES_FACTOR,
  decodeWatchControl,
  decodeWatchOpen,
  hasMoreEntries,
  callerFromReplySubject,
  LIST_ENTRIES_MAX,
  SERVICE_NAME,
  SERVICE_QUEUE,
  parseServiceHeader,
  flowOfSender,
  tryDecode,
  WATCH_COMMAND_LISTS,
  WATCH_CONTROLS,
} from "@quorate/protocol";
import { type Refusal, type Application } from "./watch-permissions";
import { FanoutActor, type FanoutMessage } from "./streams/fanout-actor";
import { FeedFollower, type FeedFollowerDependencies } from "./feed/feed-follower";
import { HistoryReader } from "./feed/history-reader";
import type { MemberId } from "./feed/node-directory";
import { JsonRequests } from "./json/json-requests";
import type { JsonHeartbeat } from "./json/json-watches";
import { PublisherCandidate } from "./publishing/publisher-candidate";
import type { SubscriberStreamsOptions } from "./streams/subscriber-streams";
import { RevisionReader } from "./feed/revision-reader";
import { withoutPauses } from "./without-pauses";

/**
 * The member that runs in the same process as the fan-out. The fan-out gets its feed of applied events from
 * the leader, which has them sooner. But the leader doesn't keep compacted events for a fan-out that was
 * paused. The member in this process applies the same entries, and retains their events until this fan-out's
 * watchers have received them.
 */
export interface HomeMember {
  readonly id: MemberId;
  /**
   * Makes the member's physical compaction keep the history from `revision` on. Pass `undefined` if no
   * history is needed.
   */
  keepHistoryFrom(revision: Revision | undefined): void;
}

export interface FanoutOptions extends Pick<SubscriberStreamsOptions, "lineageMark"> {
  /** The cluster's name, which NATS service discovery shows. */
  readonly cluster: string;
  /** The fan-out's id: 64 random bits, different at each start. */
  readonly source: SourceId;
  /** The maximum size of the recent events that are kept in memory. */
  readonly windowBytesMax: number;
  readonly streamsMax: number;
  /**
   * How many bytes of events one history read requests from a node. A read requests up to twice as much if
   * the watch stream's queue has room.
   */
  readonly historyChunkBytes: number;
  /**
   * The maximum bytes of large deliveries to subscribers that the fan-out sends in one run through its
   * mailbox. Default: {@link DELIVERY_TURN_BYTES}.
   */
  readonly deliveryTurnBytes?: number;
  /**
   * Whether this fan-out is a candidate in the election of the one fan-out that publishes each change as a
   * plain NATS message (`--event-subjects`).
   */
  readonly eventSubjects: boolean;
  /**
   * If set, only changes of keys with these prefixes are published as plain NATS messages, whether
   * authentication is on or off.
   */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

export interface FanoutDependencies extends Pick<FeedFollowerDependencies, "preferredLocalMember"> {
  /** The member that runs in this process. Absent if the fan-out is a separate service. */
  readonly home?: HomeMember | undefined;
  /** The NATS connection to the subscribers of watches: gateways and applications. */
  readonly transport: Transport;
  /**
   * A separate NATS connection to the raft-nodes, so that slow subscribers don't delay the feed of applied
   * events.
   */
  readonly feedTransport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** Checks the tokens of applications, as gateways do. */
  readonly tokens: TokenProvider;
  /**
   * Reports whether the process is short of memory. If absent, the fan-out assumes that memory is never
   * short.
   */
  readonly memory?: MemoryPressure | undefined;
  /** Limits the memory of watchers. Default: no limit. */
  readonly clientMemory?: ClientMemory | undefined;
  /**
   * Builds this fan-out's status report as JSON. The fan-out sends the report to a member, which includes it
   * in the cluster overview.
   */
  readonly buildStatusReport?: (streams: number, natsWatchers: readonly NamedWatchers[]) => string;
}

const NATS_QUEUE_GROUP = SERVICE_QUEUE.fanout;
/**
 * The maximum number of watch commands in one request. The limit is high, because a subscriber that reopens a
 * stream sends one command for each of its watchers.
 */
const COMMANDS_PER_REQUEST_MAX = BATCH_ENTRIES_FACTOR * LIST_ENTRIES_MAX;
/**
 * The approximate memory of one decoded watch command, in bytes. On the wire, a command may take as little as
 * four bytes.
 */
const DECODED_COMMAND_BYTES = 48;
/**
 * The maximum number of deliveries (messages to a subscriber) that one watch stream may have unacknowledged.
 */
const DELIVERIES_MAX = 256;
/**
 * A soft size limit for the past events that one watcher gets in one delivery. The revision that reaches the
 * limit is still sent in full.
 */
const ITEM_BYTES_MAX = 256 * 1024;
/**
 * The maximum number of in-memory events that are replayed to watchers in one step. A step takes a few
 * milliseconds, after which new events and other clients are served.
 */
const REPLAY_EVENTS_MAX = 4096;
/** The default limit for the bytes of large deliveries that the actor sends in one turn. */
const DELIVERY_TURN_BYTES = 1024 * 1024;
/**
 * The byte limit of one turn, divided by this number, is the size above which a delivery counts as large. By
 * default that is 4 KiB.
 */
const LARGE_DELIVERIES_PER_TURN_MAX = 256;
/** A watch stream is closed if its subscriber sends nothing for this long. */
const STREAM_IDLE_TIMEOUT_MS = 6000;
const ACTOR_TICK_INTERVAL_MS = 1000;
/**
 * The flow-control window for changes that are published as plain NATS messages: the maximum bytes that the
 * broker hasn't confirmed yet.
 */
const EVENT_WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * How long the fan-out that was elected to publish changes as NATS messages keeps publishing without a
 * renewal. The Raft leader waits for the same time before it elects another fan-out.
 */
const PUBLISHER_LEASE_MS = 3000;
/**
 * Applications' requests wait in a fair queue, which weighs each request by its size plus this overhead. The
 * overhead is roughly the memory that a waiting request takes.
 */
const REQUEST_OVERHEAD_BYTES = 1024;
/**
 * The limits of the fair queue for applications' requests, in bytes: how much is handled in one turn, and how
 * much may wait.
 */
const APPLICATION_SCHEDULER_OPTIONS = {
  costPerTurn: 256 * REQUEST_OVERHEAD_BYTES,
  waitingCostMax: 16 * 1024 * REQUEST_OVERHEAD_BYTES,
};
/**
 * The capacity of the actor's mailbox. It is far more than the messages that arrive during one turn, because
 * requests from applications first wait in the fair scheduler.
 */
const MAILBOX_CAPACITY = 1_000_000;
const MESSAGES_PER_TURN_MAX = 1024;
/** How long the broker may take to report that a subject has no subscribers. */
const NO_RESPONDERS_TIMEOUT_MS = 1000;

/**
 * A watch fan-out, which receives applied events from a raft-node and delivers them to the watch streams of
 * gateways and applications. The caller provides the broker connections and the clock.
 */
export class Fanout {
  readonly #actor: FanoutActor;
  readonly #mailbox: Mailbox<FanoutMessage>;
  readonly #applicationScheduler: FairScheduler;
  readonly #feedFollower: FeedFollower;
  readonly #historyReader: HistoryReader;
  readonly #revisionReader: RevisionReader;
  readonly #jsonRequests: JsonRequests;
  readonly #quotas: WatcherQuotas;
  readonly #publisherCandidate: PublisherCandidate | undefined;
  #subscriptions: Subscription[] = [];
  #service: ServiceHandle | undefined;
  #tickTimer: Timer | undefined;
  /** The revision from which the member in this process was last asked to retain history. */
  #retainedFromRevision: Revision | undefined;

  constructor(
    private readonly options: FanoutOptions,
    private readonly dependencies: FanoutDependencies,
  ) {
    const { feedTransport, transport, subjects, clock, scheduler, logger, tracer, tokens } = dependencies;
    const clockWithoutPauses = withoutPauses(clock, ACTOR_TICK_INTERVAL_MS);
    const homeMember = dependencies.home?.id;
    const countOpenWatchers = (): Map<string, number> => this.#actor.watchersByUser();
    this.#quotas = new WatcherQuotas(options.source.toString(16), {
      transport,
      subjects,
      clock,
      countOpenWatchers,
    });
    const { deliveryTurnBytes = DELIVERY_TURN_BYTES } = options;
    this.#actor = new FanoutActor(
      {
        ...options,
        deliveriesMax: DELIVERIES_MAX,
        itemBytesMax: ITEM_BYTES_MAX,
        replayEventsMax: REPLAY_EVENTS_MAX,
        deliveryTurnBytes,
        smallDeliveryBytesMax: deliveryTurnBytes / LARGE_DELIVERIES_PER_TURN_MAX,
        streamIdleMs: STREAM_IDLE_TIMEOUT_MS,
        eventWindowBytes: EVENT_WINDOW_BYTES,
      },
      {
        clock: clockWithoutPauses,
        logger,
        tracer,
        tokens,
        quotas: this.#quotas,
        memory: dependencies.memory ?? NO_PRESSURE,
        clientMemory: dependencies.clientMemory,
        subjects,
        publish: (subject, payload, headers) =>
          void publishPayload(transport, subject, payload, { headers, lasting: true }),
        flush: () => this.#flush(),
        refuse: (reply, { text, ...failure }) => this.#refuse(reply, text, failure),
        publishUnsplit: (subject, payload) => this.#publishUnsplit(subject, payload),
        publishJson: (inbox, payload, encoding) =>
          this.#publishUnsplit(inbox, payload, { "Content-Type": encoding }),
        sendHeartbeat: (heartbeat) => this.#sendHeartbeat(heartbeat),
        tell: (message) => this.#mailbox.tell(message),
        onTurnEnded: () => {
          this.#feedFollower.setDemand(this.#actor.hasWatchers, this.#actor.wantsPrevious);
          this.#keepHistoryFrom(this.#actor.retainFromRevision());
          this.#historyReader.readNext();
          this.#revisionReader.readNext();
        },
      },
    );
    this.#mailbox = new Mailbox(
      { name: "watch-fanout", capacity: MAILBOX_CAPACITY, turnMax: MESSAGES_PER_TURN_MAX },
      { actor: this.#actor, scheduler },
    );
    this.#applicationScheduler = new FairScheduler(APPLICATION_SCHEDULER_OPTIONS, scheduler);
    this.#feedFollower = new FeedFollower({
      transport: feedTransport,
      subjects,
      clock: clockWithoutPauses,
      logger,
      fanout: this.#mailbox,
      homeMember,
      preferredLocalMember: dependencies.preferredLocalMember,
      statusReport: () =>
        guardTelemetry(
          "metrics",
          () =>
            dependencies.buildStatusReport && {
              sender: options.source.toString(16),
              json: dependencies.buildStatusReport(this.streamCount, this.#actor.watchersByService()),
            },
        ),
    });
    this.#historyReader = new HistoryReader(options.historyChunkBytes, {
      transport: feedTransport,
      subjects,
      clock,
      follower: this.#feedFollower,
      homeMember,
      fanout: this.#mailbox,
      nextQuery: () => this.#actor.nextHistoryQuery(),
      trace: () => this.#actor.historyTrace,
    });
    this.#revisionReader = new RevisionReader({
      transport: feedTransport,
      subjects,
      clock,
      leader: () => this.#feedFollower.leader,
      followed: () => this.#feedFollower.followed,
      fanout: this.#mailbox,
      nextQuery: () => this.#actor.nextRevisionQuery,
    });
    this.#jsonRequests = new JsonRequests(transport, this.#enqueueFairly, () => ({
      subjects,
      published: this.#actor.eventsPublished,
      isPublishingForbidden: this.#actor.areEventsForbidden,
      prefixes: options.eventPrefixes,
    }));
    this.#publisherCandidate = options.eventSubjects ? this.#createPublisherCandidate() : undefined;
  }

  /** The id of the cluster. It is 0 until the fan-out has received a response from a raft-node. */
  get clusterId(): bigint {
    return this.#actor.clusterId;
  }

  get streamCount(): number {
    return this.#actor.streamCount;
  }

  /** Whether the fan-out currently receives the cluster's applied events from a raft-node. */
  get isReceivingFeed(): boolean {
    return this.#feedFollower.isReceivingFeed;
  }

  /**
   * Whether the raft-nodes that this fan-out can reach have known no leader for some seconds. The cluster may
   * then have newer events that this fan-out doesn't receive.
   */
  get isCutOff(): boolean {
    return this.#actor.isCutOffWithoutLeader;
  }

  /**
   * Starts serving. Gateways are served immediately. The promise resolves once applications can find the
   * fan-out through NATS service discovery.
   */
  async start(): Promise<void> {
    const { transport, subjects, clock } = this.dependencies;
    const { source } = this.options;
    this.#subscriptions = [
      transport.subscribe(subjects.watchOpen, (message) => this.#handleOpenRequest(message, false), {
        queue: NATS_QUEUE_GROUP,
        instance: this.#instanceOptions(subjects.watchOpen),
      }),
      transport.subscribe(subjects.watchOpenAt(source), (message) => this.#handleOpenRequest(message, false)),
      transport.subscribe(subjects.watchControl(source), (message) =>
        this.#handleControlRequest(message, false),
      ),
      transport.subscribe(
        subjects.watchStream(source),
        this.#withErrorGuard((message) => this.#handleControlRequest(message, true)),
      ),
    ];
    // Only a fan-out that may publish changes as NATS messages answers status requests about them. The status
    // subject is covered by the broker permissions for watches.
    if (this.options.eventSubjects)
      this.#subscriptions.push(
        transport.subscribe(subjects.api("watch", "stream.events"), this.#jsonRequests.respondWithStatus),
      );
    this.#quotas.start();
    this.#tickTimer = setAlignedInterval(clock, ACTOR_TICK_INTERVAL_MS, () =>
      this.#mailbox.tell({ kind: "tick" }),
    );
    this.#service = await transport.serve({
      name: SERVICE_NAME.fanout,
      version: QUORATE_VERSION,
      description:
        "Watch streams of a Quorate cluster: every change of the keys asked for, in order, from any revision.",
      metadata: { cluster: this.options.cluster },
      queue: NATS_QUEUE_GROUP,
      endpoints: [
        {
          name: "create",
          subject: subjects.api("watch", "create"),
          instance: this.#instanceOptions(subjects.api("watch", "create")),
          handler: this.#withErrorGuard((message) => this.#handleOpenRequest(message, true)),
        },
      ],
    });
  }

  async stop(): Promise<void> {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#tickTimer?.cancel();
    this.#quotas.close();
    this.#feedFollower.close();
    this.#historyReader.close();
    this.#revisionReader.close();
    this.#publisherCandidate?.close();
    this.#actor.stop();
    this.#mailbox.close();
    this.#keepHistoryFrom(undefined);
    await this.#service?.stop();
  }

  /**
   * Returns what this fan-out announces in service discovery for a subject. The state "spread" means that the
   * fan-out is ready, and that a client should open its next stream at another fan-out. That balances the
   * load, because a stream stays with the fan-out that opened it.
   */
  #instanceOptions(subject: string): InstanceOptions {
    return {
      subjects: [subject],
      state: () => (this.isReceivingFeed && !this.isCutOff ? "spread" : "unready"),
    };
  }

  #keepHistoryFrom(revision: Revision | undefined): void {
    if (revision === this.#retainedFromRevision) return;
    this.#retainedFromRevision = revision;
    this.dependencies.home?.keepHistoryFrom(revision);
  }

  #createPublisherCandidate(): PublisherCandidate {
    const { feedTransport, subjects, clock } = this.dependencies;
    return new PublisherCandidate(
      { source: this.options.source, renewMs: 1000, responseTimeoutMs: 1000, leaseMs: PUBLISHER_LEASE_MS },
      {
        transport: feedTransport,
        subjects,
        clock,
        leader: () => this.#feedFollower.leader,
        findLeader: () => this.#feedFollower.findLeader(),
        published: () => this.#actor.eventsPublished,
        fanout: this.#mailbox,
      },
    );
  }

  /**
   * Flushes the connection, and reports the result to the actor. A successful flush proves that the broker
   * has received everything published before it.
   */
  #flush(): void {
    const reportFlushResult = (isConfirmed: boolean): void =>
      this.#mailbox.tell({ kind: "flushed", isConfirmed });
    this.dependencies.transport.flush().then(
      () => reportFlushResult(true),
      () => reportFlushResult(false), // the connection is down or broke, so published messages may be lost
    );
  }

  /**
   * Publishes a payload as one NATS message, for a client that can't reassemble a message that was split into
   * parts.
   *
   * @returns False if the payload is larger than the broker allows. A message that is lost for another reason
   *   counts as sent.
   */
  #publishUnsplit(subject: string, payload: Uint8Array, headers: Headers = {}): boolean {
    const { transport } = this.dependencies;
    return transport.publish(subject, payload, { whole: true, headers }) || transport.status !== "connected";
  }

  /**
   * Sends a heartbeat to a JSON watch's inbox as a NATS request, so that the broker reports if nobody
   * subscribes to the inbox or if publishing to it is denied. Subscribers need not respond.
   */
  #sendHeartbeat({ inbox, payload, stream, encoding }: JsonHeartbeat): void {
    const options = { timeoutMs: NO_RESPONDERS_TIMEOUT_MS, headers: { "Content-Type": encoding } };
    const { transport } = this.dependencies;
    transport.request(inbox, payload, options, (result) => {
      const isDelivered =
        result.kind === "answer" || (result.kind === "no-answer" && result.why === "timeout");
      const hasSubscriber = isDelivered || transport.status !== "connected";
      this.#mailbox.tell({ kind: "json-heartbeat", stream, hasSubscriber });
    });
  }

  #traceOf({ headers }: InboundMessage): TraceContext | undefined {
    return this.dependencies.tracer.enabled ? traceContextOf(headers) : undefined;
  }

  /** Wraps a handler so that an exception fails only the request that has caused it. */
  #withErrorGuard(handler: (message: InboundMessage) => void): (message: InboundMessage) => void {
    return (message) => {
      try {
        handler(message);
      } catch (error) {
        logRequestBug(this.dependencies.logger, error);
        if (message.reply !== undefined)
          this.#refuse(message.reply, "the request has met a bug", {
            code: GrpcCode.INTERNAL,
            name: "internal",
          });
      }
    };
  }

  #handleOpenRequest(message: InboundMessage, isFromApplication: boolean): void {
    const { payload, reply } = message;
    if (reply === undefined) return;
    const application = isFromApplication ? readApplicationHeaders(message) : undefined;
    if (application !== undefined && this.#jsonRequests.open(message, reply, application)) return;
    if (isFromApplication && hasTooManyCommands(payload))
      return this.#refuse(reply, `a request may have ${COMMANDS_PER_REQUEST_MAX} commands`);
    const openRequest = decodeCopy(payload, decodeWatchOpen);
    if (openRequest === undefined) return this.#refuse(reply, "the request is not a WatchOpen");
    if (isFromApplication && !this.#isInboxOf(reply, openRequest.deliver))
      return this.#refuse(
        reply,
        "deliver must be an inbox of the sender, with the prefix of its reply subject",
      );
    if (!isSendable(openRequest.deliver) || hasWildcard(openRequest.deliver))
      return this.#refuse(reply, "deliver must be a subject");
    const needsSingleMessage = !takesParts(message);
    const request = {
      kind: "open",
      open: openRequest,
      application,
      needsSingleMessage,
      reply,
      trace: this.#traceOf(message),
    } as const;
    if (isFromApplication) this.#enqueueFairly(request, message);
    else this.#mailbox.tell(request);
  }

  /**
   * Returns true if the watch's delivery subject is an inbox of the request's sender. The check keeps an
   * application from directing a stream at the subject of a service. The prefix of the reply subject is
   * accepted too, because a connection may have an inbox prefix of its own, outside Quorate's subjects.
   */
  #isInboxOf(reply: string, deliverSubject: string): boolean {
    const [replyPrefix] = reply.split(".", 1);
    const allowedInboxPrefixes = [`${ANONYMOUS_INBOX}.`, this.dependencies.subjects.inbox("")];
    if (replyPrefix !== "q" && replyPrefix !== "quorate") allowedInboxPrefixes.push(`${replyPrefix}.`);
    return (
      !isServiceInbox(deliverSubject) &&
      allowedInboxPrefixes.some((prefix) => deliverSubject.startsWith(prefix))
    );
  }

  #handleControlRequest(message: InboundMessage, isFromApplication: boolean): void {
    const { payload, reply } = message;
    if (isFromApplication && hasTooManyCommands(payload)) return;
    const control = WATCH_CONTROLS.unpack(message) ?? decodeCopy(payload, decodeWatchControl);
    if (control === undefined) return;
    const application = isFromApplication ? readApplicationHeaders(message) : undefined;
    const request = { kind: "control", control, application, reply, trace: this.#traceOf(message) } as const;
    if (isFromApplication) this.#enqueueFairly(request, message);
    else this.#mailbox.tell(request);
  }

  /**
   * Queues an application's request for the actor. The broker delivers requests faster than the actor handles
   * them, so the requests are queued fairly by connection.
   *
   * @param refuse Called if too many requests are waiting. By default the request is dropped, which the watch
   *   protocol tolerates.
   */
  readonly #enqueueFairly = (
    request: FanoutMessage,
    { payload, reply }: InboundMessage,
    refuse = (): void => undefined,
  ): void => {
    // A message without a reply subject doesn't reveal its sender, so it can't be queued by sender. Such
    // messages share two queues: one for closing streams, and one for acknowledgements. A flood of closes
    // then doesn't delay the acknowledgements.
    const isClose = request.kind === "control" && request.control.close;
    const anonymousFlow = isClose ? "closes" : "acknowledgements";
    const senderAddress = reply === undefined ? anonymousFlow : callerFromReplySubject(reply);
    let commandCount = 0;
    if (request.kind === "open") commandCount = request.open.commands.length;
    else if (request.kind === "control") commandCount = request.control.commands.length;
    this.#applicationScheduler.add(flowOfSender({ address: senderAddress }), {
      cost: REQUEST_OVERHEAD_BYTES + Math.max(payload.length, DECODED_COMMAND_BYTES * commandCount),
      run: () => this.#mailbox.tell(request),
      refuse,
    });
  };

  #refuse(
    reply: string,
    text: string,
    failure: Omit<Refusal, "text"> = { code: GrpcCode.INVALID_ARGUMENT, name: "malformed" },
  ): void {
    const headers = serviceErrorHeaders({ ...failure, message: text });
    this.dependencies.transport.publish(reply, EMPTY_BYTES, { headers });
  }
}

function hasTooManyCommands(request: Uint8Array): boolean {
  return hasMoreEntries(request, WATCH_COMMAND_LISTS, COMMANDS_PER_REQUEST_MAX);
}

function readApplicationHeaders({ headers }: InboundMessage): Application {
  return {
    token: parseAuthorization(headerOf(headers, "authorization")),
    service: parseServiceHeader(headerOf(headers, "quorate-service")),
  };
}

/**
 * Decodes a copy of the payload, because the decoded message outlives the receive buffer, which is reused.
 */
function decodeCopy<T>(payload: Uint8Array, decode: (bytes: Uint8Array) => T): T | undefined {
  return tryDecode(decode, new Uint8Array(payload));
}
