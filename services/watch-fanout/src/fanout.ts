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
 * The member in the fan-out's process. The feed comes from the leader, which has events sooner, but the
 * leader doesn't wait for a fan-out that was paused. The home member applies the same entries, and retains
 * their events until the watchers here have them.
 */
export interface HomeMember {
  readonly id: MemberId;
  /** Makes the physical compaction spare the history from `revision` on. `undefined`: none is needed. */
  keepHistoryFrom(revision: Revision | undefined): void;
}

export interface FanoutOptions extends Pick<SubscriberStreamsOptions, "lineageMark"> {
  /** The cluster's name, shown by discovery. */
  readonly cluster: string;
  /** Random 64 bits, different at each start. */
  readonly source: SourceId;
  /** Bytes of recent events kept in memory. */
  readonly windowBytesMax: number;
  readonly streamsMax: number;
  /**
   * Bytes of events that one read of history requests, or up to twice as many if the stream's queue can take
   * them.
   */
  readonly historyChunkBytes: number;
  /**
   * The bytes of large deliveries that are sent in one turn of the actor. Default:
   * {@link DELIVERY_TURN_BYTES}.
   */
  readonly deliveryTurnBytes?: number;
  /** Whether this fan-out is a candidate for publishing event subjects. */
  readonly eventSubjects: boolean;
  /** Only changes below these prefixes are published, whether authentication is on or off. */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

export interface FanoutDependencies extends Pick<FeedFollowerDependencies, "preferredLocalMember"> {
  /** The member in this process. Default: the fan-out is a separate service. */
  readonly home?: HomeMember | undefined;
  /** The connection to subscribers. */
  readonly transport: Transport;
  /** A separate connection to the nodes, so that slow subscribers do not delay the feed. */
  readonly feedTransport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** Checks the tokens of applications, as gateways do. */
  readonly tokens: TokenProvider;
  /** Reports whether the process is short of memory. Default: it never is. */
  readonly memory?: MemoryPressure | undefined;
  /** Limits the memory of watchers. Default: no limit. */
  readonly clientMemory?: ClientMemory | undefined;
  /** Returns this fan-out's status report as JSON, for overviews. */
  readonly buildStatusReport?: (streams: number, natsWatchers: readonly NamedWatchers[]) => string;
}

const QUEUE_GROUP = SERVICE_QUEUE.fanout;
/**
 * The most commands in one request. It is high because a stream that is reopened sends a command for each of
 * its watchers.
 */
const COMMANDS_MAX = BATCH_ENTRIES_FACTOR * LIST_ENTRIES_MAX;
/** The memory of a decoded command, which may be as small as four bytes on the wire. */
const COMMAND_COST = 48;
const DELIVERIES_MAX = 256;
const ITEM_BYTES_MAX = 256 * 1024;
/**
 * The most recent events that are replayed at a time. That takes a few milliseconds; then new events and
 * other clients are served.
 */
const REPLAY_EVENTS_MAX = 4096;
const DELIVERY_TURN_BYTES = 1024 * 1024;
/** A delivery counts as large if fewer than this many of its size fit into one turn. */
const LARGE_DELIVERIES_MAX = 256;
const STREAM_IDLE_MS = 6000;
const TICK_MS = 1000;
/** Limit for events on event subjects that the broker has not confirmed. */
const EVENT_WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * The publisher's lease: how long it keeps publishing without a renewal. The leader waits for the same time
 * before it elects another one.
 */
const PUBLISHER_LEASE_MS = 3000;
/**
 * The fixed cost of an application's request, in addition to its bytes. That is about the memory which it
 * takes while it waits.
 */
const REQUEST_COST = 1024;
const APPLICATION_SCHEDULER_OPTIONS = {
  costPerTurn: 256 * REQUEST_COST,
  waitingCostMax: 16 * 1024 * REQUEST_COST,
};
/**
 * The capacity of the mailbox: far more messages than arrive in one turn. Those of applications wait in the
 * fair scheduler before they enter it.
 */
const MAILBOX_CAPACITY = 1_000_000;
const MESSAGES_PER_TURN_MAX = 1024;
/** How long the broker may take to report that a subject has no subscribers. */
const NO_RESPONDERS_TIMEOUT_MS = 1000;

/** A fan-out without its process: the owner passes the connections to the broker and the clock. */
export class Fanout {
  readonly #actor: FanoutActor;
  readonly #mailbox: Mailbox<FanoutMessage>;
  readonly #applicationScheduler: FairScheduler;
  readonly #follower: FeedFollower;
  readonly #history: HistoryReader;
  readonly #revisionReader: RevisionReader;
  readonly #json: JsonRequests;
  readonly #quotas: WatcherQuotas;
  readonly #candidate: PublisherCandidate | undefined;
  #subscriptions: Subscription[] = [];
  #service: ServiceHandle | undefined;
  #ticker: Timer | undefined;
  /** The revision from which the home member was last asked to retain history. */
  #retainedFrom: Revision | undefined;

  constructor(
    private readonly options: FanoutOptions,
    private readonly dependencies: FanoutDependencies,
  ) {
    const { feedTransport, transport, subjects, clock, scheduler, logger, tracer, tokens } = dependencies;
    const runningClock = withoutPauses(clock, TICK_MS);
    const homeMember = dependencies.home?.id;
    const held = (): Map<string, number> => this.#actor.watchersByUser();
    this.#quotas = new WatcherQuotas(options.source.toString(16), {
      transport,
      subjects,
      clock,
      countOpenWatchers: held,
    });
    const { deliveryTurnBytes = DELIVERY_TURN_BYTES } = options;
    this.#actor = new FanoutActor(
      {
        ...options,
        deliveriesMax: DELIVERIES_MAX,
        itemBytesMax: ITEM_BYTES_MAX,
        replayEventsMax: REPLAY_EVENTS_MAX,
        deliveryTurnBytes,
        smallDeliveryBytesMax: deliveryTurnBytes / LARGE_DELIVERIES_MAX,
        streamIdleMs: STREAM_IDLE_MS,
        eventWindowBytes: EVENT_WINDOW_BYTES,
      },
      {
        clock: runningClock,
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
        turnDone: () => {
          this.#follower.setDemand(this.#actor.hasWatchers, this.#actor.wantsPrevious);
          this.#keepHistoryFrom(this.#actor.retainFromRevision());
          this.#history.readNext();
          this.#revisionReader.readNext();
        },
      },
    );
    this.#mailbox = new Mailbox(
      { name: "watch-fanout", capacity: MAILBOX_CAPACITY, turnMax: MESSAGES_PER_TURN_MAX },
      { actor: this.#actor, scheduler },
    );
    this.#applicationScheduler = new FairScheduler(APPLICATION_SCHEDULER_OPTIONS, scheduler);
    this.#follower = new FeedFollower({
      transport: feedTransport,
      subjects,
      clock: runningClock,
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
    this.#history = new HistoryReader(options.historyChunkBytes, {
      transport: feedTransport,
      subjects,
      clock,
      follower: this.#follower,
      homeMember,
      fanout: this.#mailbox,
      nextQuery: () => this.#actor.nextHistoryQuery(),
      trace: () => this.#actor.historyTrace,
    });
    this.#revisionReader = new RevisionReader({
      transport: feedTransport,
      subjects,
      clock,
      leader: () => this.#follower.leader,
      followed: () => this.#follower.followed,
      fanout: this.#mailbox,
      nextQuery: () => this.#actor.nextRevisionQuery,
    });
    this.#json = new JsonRequests(transport, this.#enqueueFairly, () => ({
      subjects,
      published: this.#actor.eventsPublished,
      areForbidden: this.#actor.areEventsForbidden,
      prefixes: options.eventPrefixes,
    }));
    this.#candidate = options.eventSubjects ? this.#createCandidate() : undefined;
  }

  /** 0 until a node was followed. */
  get clusterId(): bigint {
    return this.#actor.clusterId;
  }

  get streamCount(): number {
    return this.#actor.streamCount;
  }

  /** Whether events of the cluster arrive here. */
  get isReceivingFeed(): boolean {
    return this.#follower.isReceivingFeed;
  }

  /**
   * Whether its members have known no leader for some seconds. The cluster may then have events that don't
   * arrive here.
   */
  get isCutOff(): boolean {
    return this.#actor.isCutOffWithoutLeader;
  }

  /** Resolves once applications can discover it. It serves gateways at once. */
  async start(): Promise<void> {
    const { transport, subjects, clock } = this.dependencies;
    const { source } = this.options;
    this.#subscriptions = [
      transport.subscribe(subjects.watchOpen, (message) => this.#open(message, false), {
        queue: QUEUE_GROUP,
        instance: this.#instanceOptions(subjects.watchOpen),
      }),
      transport.subscribe(subjects.watchOpenAt(source), (message) => this.#open(message, false)),
      transport.subscribe(subjects.watchControl(source), (message) => this.#control(message, false)),
      transport.subscribe(
        subjects.watchStream(source),
        this.#catchingErrors((message) => this.#control(message, true)),
      ),
    ];
    // Fan-outs that publish no event subjects don't answer here. The permissions for watches contain the
    // subject.
    if (this.options.eventSubjects)
      this.#subscriptions.push(
        transport.subscribe(subjects.api("watch", "stream.events"), this.#json.respondWithStatus),
      );
    this.#quotas.start();
    this.#ticker = setAlignedInterval(clock, TICK_MS, () => this.#mailbox.tell({ kind: "tick" }));
    this.#service = await transport.serve({
      name: SERVICE_NAME.fanout,
      version: QUORATE_VERSION,
      description:
        "Watch streams of a Quorate cluster: every change of the keys asked for, in order, from any revision.",
      metadata: { cluster: this.options.cluster },
      queue: QUEUE_GROUP,
      endpoints: [
        {
          name: "create",
          subject: subjects.api("watch", "create"),
          instance: this.#instanceOptions(subjects.api("watch", "create")),
          handler: this.#catchingErrors((message) => this.#open(message, true)),
        },
      ],
    });
  }

  async stop(): Promise<void> {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#ticker?.cancel();
    this.#quotas.close();
    this.#follower.close();
    this.#history.close();
    this.#revisionReader.close();
    this.#candidate?.close();
    this.#actor.stop();
    this.#mailbox.close();
    this.#keepHistoryFrom(undefined);
    await this.#service?.stop();
  }

  /**
   * Returns what service discovery announces for a subject. Each stream stays with its fan-out, so a client
   * opens the next one elsewhere.
   */
  #instanceOptions(subject: string): InstanceOptions {
    return {
      subjects: [subject],
      state: () => (this.isReceivingFeed && !this.isCutOff ? "spread" : "unready"),
    };
  }

  #keepHistoryFrom(revision: Revision | undefined): void {
    if (revision === this.#retainedFrom) return;
    this.#retainedFrom = revision;
    this.dependencies.home?.keepHistoryFrom(revision);
  }

  #createCandidate(): PublisherCandidate {
    const { feedTransport, subjects, clock } = this.dependencies;
    return new PublisherCandidate(
      { source: this.options.source, renewMs: 1000, responseTimeoutMs: 1000, leaseMs: PUBLISHER_LEASE_MS },
      {
        transport: feedTransport,
        subjects,
        clock,
        leader: () => this.#follower.leader,
        findLeader: () => this.#follower.findLeader(),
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
    const report = (isConfirmed: boolean): void => this.#mailbox.tell({ kind: "flushed", isConfirmed });
    this.dependencies.transport.flush().then(
      () => report(true),
      () => report(false), // the connection is down or broke, so published messages may be lost
    );
  }

  /**
   * Sends a message to a client that can't join parts.
   *
   * @returns False if it is larger than the broker allows. A message that is lost for another reason counts
   *   as sent.
   */
  #publishUnsplit(subject: string, payload: Uint8Array, headers: Headers = {}): boolean {
    const { transport } = this.dependencies;
    return transport.publish(subject, payload, { whole: true, headers }) || transport.status !== "connected";
  }

  /**
   * Sends a heartbeat as a request, so that the broker reports if nobody subscribes to the inbox, or if it
   * denies the inbox. Subscribers need not respond.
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
  #catchingErrors(handler: (message: InboundMessage) => void): (message: InboundMessage) => void {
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

  #open(message: InboundMessage, isPublic: boolean): void {
    const { payload, reply } = message;
    if (reply === undefined) return;
    const application = isPublic ? applicationOf(message) : undefined;
    if (application !== undefined && this.#json.open(message, reply, application)) return;
    if (isPublic && hasTooManyCommands(payload))
      return this.#refuse(reply, `a request may have ${COMMANDS_MAX} commands`);
    const open = decodeCopy(payload, decodeWatchOpen);
    if (open === undefined) return this.#refuse(reply, "the request is not a WatchOpen");
    if (isPublic && !this.#isInboxOf(reply, open.deliver))
      return this.#refuse(
        reply,
        "deliver must be an inbox of the sender, with the prefix of its reply subject",
      );
    if (!isSendable(open.deliver) || hasWildcard(open.deliver))
      return this.#refuse(reply, "deliver must be a subject");
    const needsSingleMessage = !takesParts(message);
    const request = {
      kind: "open",
      open,
      application,
      needsSingleMessage,
      reply,
      trace: this.#traceOf(message),
    } as const;
    if (isPublic) this.#enqueueFairly(request, message);
    else this.#mailbox.tell(request);
  }

  /**
   * Whether `deliver` is an inbox of the sender. A stream must not deliver to the subject of a service. A
   * connection may have a prefix of its own, outside those of Quorate.
   */
  #isInboxOf(reply: string, deliver: string): boolean {
    const [replyPrefix] = reply.split(".", 1);
    const inboxes = [`${ANONYMOUS_INBOX}.`, this.dependencies.subjects.inbox("")];
    if (replyPrefix !== "q" && replyPrefix !== "quorate") inboxes.push(`${replyPrefix}.`);
    return !isServiceInbox(deliver) && inboxes.some((prefix) => deliver.startsWith(prefix));
  }

  #control(message: InboundMessage, isPublic: boolean): void {
    const { payload, reply } = message;
    if (isPublic && hasTooManyCommands(payload)) return;
    const control = WATCH_CONTROLS.unpack(message) ?? decodeCopy(payload, decodeWatchControl);
    if (control === undefined) return;
    const application = isPublic ? applicationOf(message) : undefined;
    const request = { kind: "control", control, application, reply, trace: this.#traceOf(message) } as const;
    if (isPublic) this.#enqueueFairly(request, message);
    else this.#mailbox.tell(request);
  }

  /**
   * Queues the request of an application for the actor. The broker delivers requests faster than the actor
   * handles them, so they are queued fairly by connection.
   *
   * @param refuse Called if too many requests wait. Default: the request counts as lost, which the protocol
   *   of streams allows.
   */
  readonly #enqueueFairly = (
    request: FanoutMessage,
    { payload, reply }: InboundMessage,
    refuse = (): void => undefined,
  ): void => {
    // Messages without a reply subject don't reveal their sender. A flood of closed streams must not delay
    // the acknowledgements.
    const isClose = request.kind === "control" && request.control.close;
    const anonymousFlow = isClose ? "closes" : "acknowledgements";
    const address = reply === undefined ? anonymousFlow : callerFromReplySubject(reply);
    let commandCount = 0;
    if (request.kind === "open") commandCount = request.open.commands.length;
    else if (request.kind === "control") commandCount = request.control.commands.length;
    this.#applicationScheduler.add(flowOfSender({ address }), {
      cost: REQUEST_COST + Math.max(payload.length, COMMAND_COST * commandCount),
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
  return hasMoreEntries(request, WATCH_COMMAND_LISTS, COMMANDS_MAX);
}

function applicationOf({ headers }: InboundMessage): Application {
  return {
    token: parseAuthorization(headerOf(headers, "authorization")),
    service: parseServiceHeader(headerOf(headers, "quorate-service")),
  };
}

/** Decodes a copy, because the result is kept and the receive buffer is reused. */
function decodeCopy<T>(payload: Uint8Array, decode: (bytes: Uint8Array) => T): T | undefined {
  return tryDecode(decode, new Uint8Array(payload));
}
