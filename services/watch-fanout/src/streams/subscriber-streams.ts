import { encodedPayload, type Clock, type Payload } from "@quorate/base";
import { UNNAMED_CLIENTS, type NamedWatchers } from "@quorate/inspection";
import type { ClientMemory } from "@quorate/memory";
import type { KeyRange, Revision } from "@quorate/mvcc";
import type { Logger, TraceContext } from "@quorate/telemetry";
import type { WatcherQuotas } from "@quorate/tokens";
import type { Headers } from "@quorate/transport";
import {
  estimateWatcherBytes,
  type SourceId,
  type StreamId,
  type WatchCommand,
  type WatchDelivery,
  type WatchHub,
} from "@quorate/watch";
import { GrpcCode } from "@quorate/grpc";
import {
  quotaDetails,
  quotaRefusalText,
  encodeWatchOpened,
  packDelivery,
  type RevisionTraces,
  type FlowKey,
  type WatchControl,
  type WatchOpen,
  type WatchOrigin,
} from "@quorate/protocol";
import {
  TOO_MANY_STREAMS,
  type Application,
  type Refusal,
  type WatchPermissions,
} from "../watch-permissions";
import type { JsonOpenMessage } from "../json/json-requests";
import { JsonWatches, type JsonWatchesDependencies, type JsonWatchesMessage } from "../json/json-watches";
import { EVENT_PUBLISHER_STREAM_ID } from "../publishing/event-publisher";
import { RecentTraces } from "./recent-traces";
import { startingAfter, WaitingRequests } from "./waiting-requests";

export interface OpenMessage {
  readonly kind: "open";
  readonly open: WatchOpen;
  /**
   * The application that sent the request, or `undefined` if the sender is a gateway. A gateway checks its
   * clients' permissions itself, and tracks which revisions they have seen.
   */
  readonly application: Application | undefined;
  /** True if the subscriber can't reassemble a message that was split into several NATS messages. */
  readonly needsSingleMessage: boolean;
  readonly reply: string;
  readonly trace: TraceContext | undefined;
}

/**
 * A subscriber's message about an open stream. It acknowledges deliveries, carries watch commands, or closes
 * the stream.
 */
export interface ControlMessage {
  readonly kind: "control";
  readonly control: WatchControl;
  /**
   * The application that sent the message, or `undefined` if the sender is a gateway. If the message has no
   * token, the stream's previous token stays in effect.
   */
  readonly application: Application | undefined;
  readonly reply: string | undefined;
  readonly trace: TraceContext | undefined;
}

/**
 * Wakes the fan-out's actor after a quota check has finished and new watchers were opened. The actor then
 * sends their first events.
 */
export interface WatchersCountedMessage {
  readonly kind: "watchers-counted";
}

export interface SubscriberStreamsOptions {
  /** The fan-out's id: 64 random bits, different at each start. */
  readonly source: SourceId;
  /** How long a subscriber may send nothing before it is dropped, in milliseconds. */
  readonly streamIdleMs: number;
  /**
   * The maximum number of watch streams that are served at once. Further streams are refused, and their
   * subscribers try another fan-out.
   */
  readonly streamsMax: number;
  /**
   * Returns the nonce that identifies this incarnation of the cluster, if it has one. The nonce changes when
   * the cluster is restored, which lets applications detect a restore.
   */
  readonly lineageMark?: () => number | undefined;
}

export interface SubscriberStreamsDependencies extends JsonWatchesDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly permissions: WatchPermissions;
  readonly quotas?: Pick<WatcherQuotas, "isActive" | "reserve">;
  /** Limits the memory that watchers may use. If absent, there is no limit. */
  readonly clientMemory?: ClientMemory | undefined;
  readonly publish: (subject: string, payload: Payload, headers?: Headers) => void;
  /**
   * Publishes a payload as one NATS message, without splitting it. Returns false if the payload is larger
   * than the broker allows.
   */
  readonly publishUnsplit: (subject: string, payload: Uint8Array) => boolean;
  readonly tell: (message: JsonWatchesMessage | WatchersCountedMessage) => void;
  readonly refuse: (reply: string, refusal: Refusal) => void;
  /**
   * Returns the `WatchHub`, which matches events to the watchers of all streams. It is `undefined` while the
   * fan-out receives events from no raft-node.
   */
  readonly hub: () => WatchHub | undefined;
  /** Returns the cluster id, member id, term and auth version that are sent with each delivery. */
  readonly origin: () => WatchOrigin;
  /** Runs `work`. If it throws, the given stream is ended, or all streams if `stream` is `undefined`. */
  readonly guard: (stream: StreamId | undefined, work: () => void) => void;
}

interface SubscriberStream {
  /** The NATS subject to which the stream's events are sent. */
  readonly deliver: string;
  /**
   * The reply subject of the request that opened the stream. The subject identifies the subscriber's NATS
   * connection.
   */
  readonly reply: string;
  /** True if the subscriber can't reassemble a message that was split into several NATS messages. */
  readonly needsSingleMessage: boolean;
  /**
   * The subscribing application. It is `undefined` if the subscriber is a gateway, which checks its clients'
   * permissions itself.
   */
  application: Application | undefined;
  /** When the subscriber last sent a message. */
  lastSeenAt: number;
  /** True while the quota check for the stream's new watchers is in progress. */
  isCheckingQuota?: boolean;
}

interface CommandRequest {
  readonly id: StreamId;
  /** The sequence number of the first of `commands`. */
  readonly firstCommandNumber: number;
  readonly commands: readonly WatchCommand[];
}

/**
 * A subscriber's request for the revision that its watch stream has reached (its position). `stream` is
 * `undefined` if the sender has no stream with this id.
 */
interface PositionRequest {
  readonly id: StreamId;
  readonly stream: SubscriberStream | undefined;
  readonly reply: string;
}

const NO_NODE_REFUSAL: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "no-fanout",
  text: "no node is followed yet: ask again in a moment",
};
const CUT_OFF_REFUSAL: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "no-fanout",
  text: "the fan-out reaches no member that knows a leader: ask again, from next_revision on",
};
const STREAM_ID_IN_USE: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "no-fanout",
  text: "the id of the stream is taken: use another one",
};

/**
 * While the fan-out is cut off from the leader, it ends the streams of applications. A newly opened stream is
 * kept for at least this long, so that a heartbeat can tell the subscriber which revision the stream has
 * reached.
 */
const CUT_OFF_STREAM_LIFETIME_MS = 3000;

/** The approximate memory of a request that waits for the leader, not counting its watchers. */
const WAITING_REQUEST_BYTES = 1024;

/** The bounds for the flow-control window that a subscriber may request for its stream. */
const STREAM_WINDOW_BYTES = { min: 1024, max: 16 * 1024 * 1024 };

/**
 * Manages the watch streams of gateways and applications, and enforces what applications may watch.
 *
 * Gateways and applications send to different NATS subjects, and the broker lets only gateways use the
 * gateway subjects. Gateways have already checked their clients' permissions. Applications are checked here,
 * against the users and roles from a linearizable read made after their request arrived.
 */
export class SubscriberStreams {
  readonly #streams = new Map<StreamId, SubscriberStream>();
  readonly #jsonWatches: JsonWatches;
  readonly #requestsAwaitingLeader = new WaitingRequests();
  #traces = new RecentTraces();
  /**
   * The requests for stream positions that arrived in the current actor turn. They are answered at the end of
   * the turn, after the deliveries of their streams.
   */
  #positionRequests: PositionRequest[] = [];
  /**
   * Set only while the fan-out is cut off from the leader. It maps each recently opened stream to the time at
   * which it was opened.
   */
  #openedWhileCutOff: Map<StreamId, number> | undefined;
  /** Whether the followed raft-node reported a leader in its latest response. */
  #knowsLeader = true;

  constructor(
    private readonly options: SubscriberStreamsOptions,
    private readonly dependencies: SubscriberStreamsDependencies,
  ) {
    this.#jsonWatches = new JsonWatches(options.source, dependencies);
  }

  get size(): number {
    return this.#streams.size + this.#jsonWatches.size;
  }

  /**
   * True if the fan-out has been without a leader for some seconds, and its raft-node still reports none.
   * Once the node reports a leader, events usually flow again.
   */
  get isCutOffWithoutLeader(): boolean {
    return this.#openedWhileCutOff !== undefined && !this.#knowsLeader;
  }

  /**
   * The sequence number of the newest request that is waiting for the leader to report the current revision,
   * users and roles.
   */
  get newestRequestAwaitingLeader(): number | undefined {
    return this.#requestsAwaitingLeader.newestRequestNumber;
  }

  /** Counts the watchers of applications, by user. Gateways count their clients' watchers themselves. */
  watchersByUser(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const { application, watchers: watcherCount } of this.#applicationStreams()) {
      const user = this.dependencies.permissions.userOf(application);
      if (user !== undefined) counts.set(user, (counts.get(user) ?? 0) + watcherCount);
    }
    return counts;
  }

  /** Yields the service name and the number of watchers for each watch stream of an application. */
  *namedWatchers(): Iterable<NamedWatchers> {
    for (const { application, watchers } of this.#applicationStreams())
      yield { name: application.service ?? UNNAMED_CLIENTS, watchers };
  }

  *#applicationStreams(): Iterable<{ readonly application: Application; readonly watchers: number }> {
    const countWatchers = (id: StreamId): number => this.dependencies.hub()?.rangeCountOf(id) ?? 0;
    for (const [id, { application }] of this.#streams)
      if (application !== undefined) yield { application, watchers: countWatchers(id) };
    for (const [id, application] of this.#jsonWatches.applications())
      yield { application, watchers: countWatchers(id) };
  }

  addTraces(traces: RevisionTraces): void {
    this.#traces.add(traces);
  }

  onLeaderRevision(requestNumber: number, revision: Revision): void {
    this.#requestsAwaitingLeader.executeUpTo(requestNumber, revision);
  }

  /**
   * Called when the users or roles have changed. Ends the watches of applications that may no longer read
   * their keys, and tells gateways to recheck their own clients' watches.
   */
  onUsersChanged(): void {
    const { permissions } = this.dependencies;
    const hub = this.dependencies.hub();
    if (hub === undefined) return;
    for (const [id, { application }] of this.#streams) {
      const positionDelivery = application === undefined ? hub.position(id) : undefined;
      if (positionDelivery !== undefined)
        this.dependencies.guard(id, () => this.deliver(hub, positionDelivery));
      if (
        application !== undefined &&
        permissions.checkOpenWatch(application, hub.rangesOf(id)) !== undefined
      )
        this.close(id);
    }
    for (const [id, application] of this.#jsonWatches.applications()) {
      const refusal = permissions.checkOpenWatch(application, hub.rangesOf(id));
      if (refusal !== undefined) this.#jsonWatches.cancel(hub, id, refusal);
    }
  }

  /**
   * Sets whether the fan-out is cut off from the leader. While it is cut off, the streams of applications
   * that have caught up are ended, because a silent stream would look like a store without changes. Gateways
   * are only notified, and decide for their own clients.
   */
  setCutOff(isCutOff: boolean, knowsLeader: boolean): void {
    this.#knowsLeader = knowsLeader;
    const { hub, clock, logger } = this.dependencies;
    if (isCutOff && this.#openedWhileCutOff === undefined)
      logger.warn("no leader is known: the watches of applications are ended", {});
    this.#openedWhileCutOff = isCutOff ? (this.#openedWhileCutOff ?? new Map<StreamId, number>()) : undefined;
    const recentlyOpened = this.#openedWhileCutOff;
    if (recentlyOpened === undefined) return;
    for (const [id, openedAt] of recentlyOpened)
      if (clock.now() - openedAt >= CUT_OFF_STREAM_LIFETIME_MS) recentlyOpened.delete(id);
    const shouldEnd = (id: StreamId): boolean => !recentlyOpened.has(id) && hub()?.isBehind(id) !== true;
    for (const [id, { application }] of this.#streams)
      if (application !== undefined && shouldEnd(id)) this.close(id);
    for (const [id] of this.#jsonWatches.applications())
      if (shouldEnd(id)) this.#jsonWatches.end(hub(), CUT_OFF_REFUSAL.text, [id]);
  }

  open(message: OpenMessage): void {
    const { open, application, reply } = message;
    const refusal = this.#checkNewStream(open.stream);
    if (refusal !== undefined) return this.dependencies.refuse(reply, refusal);
    if (application === undefined) return this.#openCheckedStream(message);
    if (this.#requestsAwaitingLeader.isFull) return this.dependencies.refuse(reply, TOO_MANY_STREAMS);
    const startRevisions = open.commands.flatMap((command) =>
      command.kind === "create" ? [command.next] : [],
    );
    if (this.#isCutOffWithNoEventsFor(startRevisions))
      return this.dependencies.refuse(reply, CUT_OFF_REFUSAL);
    const ranges = createdRanges(open.commands);
    this.#runAfterLeaderResponds(open.stream, ranges, (revision) => {
      this.#checkNewWatchers(open.stream, { application, reply }, ranges, (admissionRefusal) => {
        if (admissionRefusal === undefined) this.#openCheckedStream(message, revision);
        else this.dependencies.refuse(reply, admissionRefusal);
      });
    });
  }

  openJson(message: JsonOpenMessage): void {
    const { request, application } = message;
    if (this.dependencies.hub() === undefined) return this.#jsonWatches.refuse(message, NO_NODE_REFUSAL);
    if (this.#isAtStreamLimit || this.#requestsAwaitingLeader.isFull)
      return this.#jsonWatches.refuse(message, TOO_MANY_STREAMS);
    if (this.#isCutOffWithNoEventsFor([request.from.revision]))
      return this.#jsonWatches.refuse(message, CUT_OFF_REFUSAL);
    const ranges = [request.spec.range];
    this.#runAfterLeaderResponds(undefined, ranges, (revision) => {
      this.#checkNewWatchers(undefined, { application, reply: message.inbox }, ranges, (admissionRefusal) => {
        if (admissionRefusal === undefined) this.#openCheckedJsonWatch(message, revision);
        else this.#jsonWatches.refuse(message, admissionRefusal);
      });
    });
  }

  receiveJson(message: JsonWatchesMessage): void {
    const hub = this.dependencies.hub();
    if (hub !== undefined) this.#jsonWatches.receive(hub, message);
  }

  control({ control, application, reply }: ControlMessage): void {
    const { stream: id, ack, firstCommand: firstCommandNumber, commands, close } = control;
    const stream = this.#findStream(id, application);
    if (stream !== undefined) {
      stream.lastSeenAt = this.dependencies.clock.now();
      if (close) this.close(id);
      else {
        this.dependencies.hub()?.acknowledge(id, ack);
        if (application?.token !== undefined && application.token !== stream.application?.token)
          this.#changeToken(id, stream, application);
        this.#handleCommands({ id, firstCommandNumber, commands }, stream);
      }
    }
    if (reply !== undefined && !close) this.#positionRequests.push({ id, stream, reply });
  }

  deliver(hub: WatchHub, delivery: WatchDelivery): void {
    const origin = this.#origin;
    if (this.#jsonWatches.has(delivery.stream))
      return this.#jsonWatches.deliver(hub, delivery, origin, this.#traces.forItems(delivery.items));
    const stream = this.#streams.get(delivery.stream);
    if (stream === undefined) return;
    const { source } = this.options;
    // etcd's watch events have no field for a trace context, so trace contexts are sent only to applications,
    // not to gateways.
    const traces = stream.application && this.#traces.forItems(delivery.items);
    const message = packDelivery({ kind: "delivery", source, origin, delivery, traces });
    const { publish, publishUnsplit, logger } = this.dependencies;
    if (!stream.needsSingleMessage) return publish(stream.deliver, message);
    const bytes = encodedPayload(message);
    if (publishUnsplit(stream.deliver, bytes)) return;
    logger.warn("a watch stream is ended: max_payload of the broker is too small", { bytes: bytes.length });
    this.close(delivery.stream);
  }

  /**
   * Responds to the subscribers' requests for their stream positions. Called at the end of an actor turn,
   * after its deliveries.
   */
  respondWithPositions(): void {
    const requests = this.#positionRequests;
    this.#positionRequests = [];
    for (const request of requests) this.#sendPosition(request);
  }

  /** Sends heartbeats to JSON watches, and drops subscribers that were idle for too long. */
  tick(): void {
    const { clock, hub, origin } = this.dependencies;
    const now = clock.now();
    const currentHub = hub();
    if (currentHub !== undefined) this.#jsonWatches.tick(currentHub, now, origin());
    const idleCutoffTime = now - this.options.streamIdleMs;
    for (const [id, { lastSeenAt }] of this.#streams) if (lastSeenAt < idleCutoffTime) this.close(id);
  }

  close(id: StreamId): void {
    const hub = this.dependencies.hub();
    this.#jsonWatches.end(hub, "the watch has failed: ask again, from next_revision on", [id]);
    hub?.close(id);
    this.#streams.delete(id);
  }

  /**
   * Ends all JSON watches with a final message. Other subscribers detect the end of their streams by
   * themselves.
   */
  endJson(reason: string): void {
    this.#jsonWatches.end(this.dependencies.hub(), reason);
  }

  /** Called when the fan-out has discarded its `WatchHub`, which held all watchers. All watch streams end. */
  hubLost(): void {
    this.endJson("the fan-out has lost the store: ask again, from next_revision on");
    this.#requestsAwaitingLeader.clear();
    this.#streams.clear();
    this.#traces = new RecentTraces(); // forget the traces, because a restored cluster reuses revisions
  }

  /**
   * Opens a watch stream whose request has passed the permission and quota checks.
   *
   * @param revision The store's revision, if the leader reported it after the request arrived.
   */
  #openCheckedStream(
    { open, application, needsSingleMessage, reply }: OpenMessage,
    revision?: Revision,
  ): void {
    const { publish, refuse, clock, hub, permissions } = this.dependencies;
    const { stream: id, deliver, windowBytes, parts, commands } = open;
    // Check again, because the request may have waited for the leader.
    const refusal = this.#checkNewStream(id);
    if (refusal !== undefined) return refuse(reply, refusal);
    const { min, max } = STREAM_WINDOW_BYTES;
    // Choose the flow (the share of the fair queue) that the stream belongs to. A gateway may name the flow
    // of its client. An application's flow is derived from its identity. A stream without a flow gets one of
    // its own.
    const flow = application === undefined ? open.share : permissions.flowOf(application, reply);
    hub()?.open(id, Math.max(min, Math.min(max, windowBytes)), parts, flow ?? ["", deliver]);
    this.#streams.set(id, { deliver, reply, needsSingleMessage, application, lastSeenAt: clock.now() });
    this.#openedWhileCutOff?.set(id, clock.now());
    this.#executeCommands({ id, firstCommandNumber: 1, commands }, revision);
    publish(reply, encodeWatchOpened(this.options.source));
  }

  #openCheckedJsonWatch(message: JsonOpenMessage, revision: Revision): void {
    const { hub, clock, permissions } = this.dependencies;
    const currentHub = hub();
    if (currentHub === undefined) return this.#jsonWatches.refuse(message, NO_NODE_REFUSAL);
    const flow = permissions.flowOf(message.application, message.inbox);
    const { stream: id, create } = this.#jsonWatches.open(currentHub, message, clock.now(), flow);
    this.#openedWhileCutOff?.set(id, clock.now());
    this.#executeCommands({ id, firstCommandNumber: 1, commands: [create] }, revision);
  }

  /**
   * Returns true if the fan-out is cut off from the leader, and all requested watchers start after the
   * fan-out's latest revision. That is also the case when a subscriber reopens a stream that was ended
   * because of the cut-off.
   */
  #isCutOffWithNoEventsFor(startRevisions: readonly Revision[]): boolean {
    const revision = this.dependencies.hub()?.revision ?? 0;
    return (
      this.#openedWhileCutOff !== undefined &&
      startRevisions.length > 0 &&
      startRevisions.every((startRevision) => startRevision > revision)
    );
  }

  /** Returns the reason why a new stream with this id can't be opened, or `undefined` if it can. */
  #checkNewStream(id: StreamId): Refusal | undefined {
    const hub = this.dependencies.hub();
    if (hub === undefined) return NO_NODE_REFUSAL;
    if (id === EVENT_PUBLISHER_STREAM_ID || this.#jsonWatches.isReservedStreamId(id) || hub.has(id))
      return STREAM_ID_IN_USE;
    return this.#isAtStreamLimit ? TOO_MANY_STREAMS : undefined;
  }

  get #origin(): WatchOrigin {
    const lineageMark = this.options.lineageMark?.();
    return {
      ...this.dependencies.origin(),
      ...(lineageMark && { lineageMark }),
      ...(this.isCutOffWithoutLeader && { isCutOff: true }),
    };
  }

  get #isAtStreamLimit(): boolean {
    return Math.max(this.size, this.#requestsAwaitingLeader.size) >= this.options.streamsMax;
  }

  /**
   * Defers an application's request until the leader has reported the store's revision, users and roles. If
   * too many requests are waiting, the request is dropped. That is safe, because subscribers resend their
   * commands and their token.
   *
   * @param ranges The key ranges of the watchers that the request creates.
   */
  #runAfterLeaderResponds(
    id: StreamId | undefined,
    ranges: readonly KeyRange[],
    execute: (revision: Revision) => void,
  ): void {
    if (this.#requestsAwaitingLeader.isFull) return;
    this.#requestsAwaitingLeader.add(WAITING_REQUEST_BYTES + totalWatcherBytes(ranges), (revision) =>
      this.dependencies.guard(id, () => execute(revision)),
    );
  }

  /**
   * Handles the watch commands of a stream. If an application creates a watcher, the commands first wait for
   * the leader's revision, users and roles. The application may have written through any gateway, and its
   * user's permissions may have changed.
   */
  #handleCommands(request: CommandRequest, stream: SubscriberStream): void {
    const { id, firstCommandNumber, commands } = request;
    const ranges = stream.application === undefined ? [] : createdRanges(commands);
    if (ranges.length === 0) return this.#executeCommands(request);
    this.#runAfterLeaderResponds(id, ranges, (revision) => {
      // The subscriber resends its commands until they are confirmed. Skip such repeats, so that a watcher is
      // counted against the quota only once.
      if (this.#streams.get(id) !== stream || stream.isCheckingQuota === true) return;
      const executedCommandCount = this.dependencies.hub()?.commandCountOf(id) ?? 0;
      const newRanges = createdRanges(
        commands.slice(Math.max(0, executedCommandCount + 1 - firstCommandNumber)),
      );
      if (newRanges.length === 0) return this.#executeCommands(request, revision);
      stream.isCheckingQuota = true;
      this.#checkNewWatchers(
        id,
        { application: stream.application!, reply: stream.reply },
        newRanges,
        (admissionRefusal) => {
          stream.isCheckingQuota = false;
          if (this.#streams.get(id) !== stream) return;
          // Close the stream on a refusal. The subscriber then reopens the stream, and gets the reason in the
          // response.
          if (admissionRefusal !== undefined) this.close(id);
          else this.#executeCommands(request, revision);
        },
      );
    });
  }

  /**
   * Checks whether an application may add watchers: its permissions, the memory limit, and its user's quota.
   * The quota check is asynchronous, so permissions and memory are checked again after it.
   */
  #checkNewWatchers(
    id: StreamId | undefined,
    { application, reply }: { readonly application: Application; readonly reply: string },
    ranges: readonly KeyRange[],
    onChecked: (refusal: Refusal | undefined) => void,
  ): void {
    const { permissions, quotas, guard, tell } = this.dependencies;
    const findRefusal = (): Refusal | undefined =>
      permissions.checkNewWatch(application, ranges) ??
      this.#checkMemory(permissions.flowOf(application, reply), ranges);
    const initialRefusal = findRefusal();
    const user =
      initialRefusal === undefined && quotas?.isActive === true ? permissions.userOf(application) : undefined;
    if (user === undefined || ranges.length === 0) return onChecked(initialRefusal);
    quotas!.reserve(user, ranges.length, (exceededQuota) => {
      const quotaRefusal: Refusal | undefined = exceededQuota && {
        code: GrpcCode.RESOURCE_EXHAUSTED,
        text: quotaRefusalText(exceededQuota, ranges.length),
        name: "quota-exceeded",
        details: quotaDetails(exceededQuota),
      };
      guard(id, () => onChecked(findRefusal() ?? quotaRefusal));
      tell({ kind: "watchers-counted" });
    });
  }

  #checkMemory(flow: FlowKey, ranges: readonly KeyRange[]): Refusal | undefined {
    const refusalText = this.dependencies.clientMemory?.findRefusal(flow, totalWatcherBytes(ranges));
    return refusalText === undefined
      ? undefined
      : { code: GrpcCode.RESOURCE_EXHAUSTED, text: refusalText, name: "too-many-streams" };
  }

  /**
   * Passes watch commands to the `WatchHub`, which creates and cancels the watchers.
   *
   * @param revision The store's current revision. Watchers that want only new events start after this
   *   revision.
   */
  #executeCommands({ id, firstCommandNumber, commands }: CommandRequest, revision?: Revision): void {
    const adjustedCommands =
      revision === undefined ? commands : commands.map((command) => startingAfter(command, revision));
    this.dependencies.hub()?.command(id, firstCommandNumber, adjustedCommands);
  }

  /**
   * Finds the stream that a control message refers to. An application can't control a gateway's stream, even
   * if it knows the stream's id.
   */
  #findStream(id: StreamId, sender: Application | undefined): SubscriberStream | undefined {
    const stream = this.#streams.get(id);
    const isSameSenderKind = (stream?.application === undefined) === (sender === undefined);
    return isSameSenderKind ? stream : undefined;
  }

  /**
   * Replaces the authentication token of a stream. The old token stays in effect until the new token has been
   * checked.
   */
  #changeToken(id: StreamId, stream: SubscriberStream, application: Application): void {
    this.#runAfterLeaderResponds(id, [], () => {
      const hub = this.dependencies.hub();
      if (hub === undefined || this.#streams.get(id) !== stream) return;
      if (this.dependencies.permissions.checkNewWatch(application, hub.rangesOf(id)) !== undefined)
        this.close(id);
      else stream.application = { ...application, service: stream.application?.service };
    });
  }

  #sendPosition({ id, stream, reply }: PositionRequest): void {
    const { publish, hub } = this.dependencies;
    const { source } = this.options;
    const isServed = stream !== undefined && this.#streams.get(id) === stream;
    const delivery = isServed ? hub()?.position(id) : undefined;
    if (delivery === undefined) return publish(reply, packDelivery({ kind: "unknown", source, stream: id }));
    publish(reply, packDelivery({ kind: "delivery", source, origin: this.#origin, delivery }));
  }
}

function totalWatcherBytes(ranges: readonly KeyRange[]): number {
  return ranges.reduce((sum, range) => sum + estimateWatcherBytes(range), 0);
}

function createdRanges(commands: readonly WatchCommand[]): readonly KeyRange[] {
  return commands.flatMap((command) => (command.kind === "create" ? [command.spec.range] : []));
}
