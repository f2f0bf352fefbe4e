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
import { EVENT_STREAM } from "../publishing/event-publisher";
import { RecentTraces } from "./recent-traces";
import { startingAfter, WaitingRequests } from "./waiting-requests";

export interface OpenMessage {
  readonly kind: "open";
  readonly open: WatchOpen;
  /**
   * The application that sent it. `undefined`: a gateway, which knows what its clients have seen and may
   * read.
   */
  readonly application: Application | undefined;
  /** The subscriber can't join a message that comes in parts. */
  readonly needsSingleMessage: boolean;
  readonly reply: string;
  readonly trace: TraceContext | undefined;
}

export interface ControlMessage {
  readonly kind: "control";
  readonly control: WatchControl;
  /** The application that sent it; `undefined` for a gateway. Without a token, the last one still counts. */
  readonly application: Application | undefined;
  readonly reply: string | undefined;
  readonly trace: TraceContext | undefined;
}

/** Watchers were opened between two turns. The turn of this message sends their first deliveries. */
export interface WatchersCountedMessage {
  readonly kind: "watchers-counted";
}

export interface SubscriberStreamsOptions {
  /** Random 64 bits per start. */
  readonly source: SourceId;
  /** How long a subscriber may send nothing before it is dropped, in milliseconds. */
  readonly streamIdleMs: number;
  /** Streams served at once. Further ones are refused, and subscribers ask another fan-out. */
  readonly streamsMax: number;
  /**
   * Returns the lineage nonce of the cluster that is served, if it has one. Applications notice a restore
   * when it changes.
   */
  readonly lineageMark?: () => number | undefined;
}

export interface SubscriberStreamsDependencies extends JsonWatchesDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly permissions: WatchPermissions;
  readonly quotas?: Pick<WatcherQuotas, "isActive" | "reserve">;
  /** Default: watchers may take any memory. */
  readonly clientMemory?: ClientMemory | undefined;
  readonly publish: (subject: string, payload: Payload, headers?: Headers) => void;
  /** Publishes a message without splitting it. Returns false if it is larger than the broker allows. */
  readonly publishUnsplit: (subject: string, payload: Uint8Array) => boolean;
  readonly tell: (message: JsonWatchesMessage | WatchersCountedMessage) => void;
  readonly refuse: (reply: string, refusal: Refusal) => void;
  /** Returns the hub, or `undefined` while no node is followed. */
  readonly hub: () => WatchHub | undefined;
  readonly origin: () => WatchOrigin;
  /** Runs `work`. An error ends this stream, or all streams if none is given. */
  readonly guard: (stream: StreamId | undefined, work: () => void) => void;
}

interface Stream {
  readonly deliver: string;
  /** The reply subject of the request that opened the stream. It identifies the connection. */
  readonly reply: string;
  /** The subscriber can't join a message that comes in parts. */
  readonly needsSingleMessage: boolean;
  /** `undefined`: the subscriber is a gateway, which checks its clients itself. */
  application: Application | undefined;
  lastSeenAt: number;
  /** True while new watchers wait for the quota of their user. */
  isAdmitting?: boolean;
}

interface CommandRequest {
  readonly id: StreamId;
  /** The number of the first command. */
  readonly first: number;
  readonly commands: readonly WatchCommand[];
}

/** A request for the position of a stream. `stream` is `undefined` if the sender has no such stream. */
interface PositionRequest {
  readonly id: StreamId;
  readonly stream: Stream | undefined;
  readonly reply: string;
}

const NO_NODE: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "no-fanout",
  text: "no node is followed yet: ask again in a moment",
};
const CUT_OFF: Refusal = {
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
 * A stream that is opened while the fan-out is cut off lasts at least this long, so that a heartbeat tells it
 * its position.
 */
const CUT_OFF_STREAM_MS = 3000;

/** The memory of a waiting request without its watchers. */
const REQUEST_BYTES = 1024;

/** Limits for the window that a subscriber may ask for. */
const STREAM_WINDOW_BYTES = { min: 1024, max: 16 * 1024 * 1024 };

/**
 * The streams of gateways and applications, and what applications may watch.
 *
 * Each kind of sender has subjects of its own, and the broker lets only gateways use theirs. Gateways have
 * checked their clients. Applications are checked here, by the users that a linearizable read finds after the
 * request.
 */
export class SubscriberStreams {
  readonly #streams = new Map<StreamId, Stream>();
  readonly #json: JsonWatches;
  readonly #waiting = new WaitingRequests();
  #traces = new RecentTraces();
  /** The position requests of this turn. They get their responses after the deliveries of their streams. */
  #positionRequests: PositionRequest[] = [];
  /** Set while the fan-out is cut off: when each of the newest streams was opened. */
  #openedWhileCutOff: Map<StreamId, number> | undefined;
  #knowsLeader = true;

  constructor(
    private readonly options: SubscriberStreamsOptions,
    private readonly dependencies: SubscriberStreamsDependencies,
  ) {
    this.#json = new JsonWatches(options.source, dependencies);
  }

  get size(): number {
    return this.#streams.size + this.#json.size;
  }

  /**
   * True if the fan-out is cut off, and its node names no leader yet. Once the node does, events usually flow
   * again.
   */
  get isCutOffWithoutLeader(): boolean {
    return this.#openedWhileCutOff !== undefined && !this.#knowsLeader;
  }

  /** The number of the newest request that waits for the store's revision and the users from the leader. */
  get waitingForLeader(): number | undefined {
    return this.#waiting.newest;
  }

  /** Counts the watchers of applications. Gateways count those of their clients. */
  watchersByUser(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const { application, watchers } of this.#applicationStreams()) {
      const user = this.dependencies.permissions.userOf(application);
      if (user !== undefined) counts.set(user, (counts.get(user) ?? 0) + watchers);
    }
    return counts;
  }

  /** One item for each stream of an application. */
  *namedWatchers(): Iterable<NamedWatchers> {
    for (const { application, watchers } of this.#applicationStreams())
      yield { name: application.service ?? UNNAMED_CLIENTS, watchers };
  }

  *#applicationStreams(): Iterable<{ readonly application: Application; readonly watchers: number }> {
    const count = (id: StreamId): number => this.dependencies.hub()?.rangeCountOf(id) ?? 0;
    for (const [id, { application }] of this.#streams)
      if (application !== undefined) yield { application, watchers: count(id) };
    for (const [id, application] of this.#json.applications()) yield { application, watchers: count(id) };
  }

  addTraces(traces: RevisionTraces): void {
    this.#traces.add(traces);
  }

  onLeaderRevision(requestNumber: number, revision: Revision): void {
    this.#waiting.executeUpTo(requestNumber, revision);
  }

  /**
   * Ends the watches of applications that may no longer read their keys, and tells gateways to check theirs.
   */
  usersChanged(): void {
    const { permissions } = this.dependencies;
    const hub = this.dependencies.hub();
    if (hub === undefined) return;
    for (const [id, { application }] of this.#streams) {
      const position = application === undefined ? hub.position(id) : undefined;
      if (position !== undefined) this.dependencies.guard(id, () => this.deliver(hub, position));
      if (
        application !== undefined &&
        permissions.checkOpenWatch(application, hub.rangesOf(id)) !== undefined
      )
        this.close(id);
    }
    for (const [id, application] of this.#json.applications()) {
      const refusal = permissions.checkOpenWatch(application, hub.rangesOf(id));
      if (refusal !== undefined) this.#json.cancel(hub, id, refusal);
    }
  }

  /**
   * While the fan-out is cut off, it ends the streams of applications that have all its events. Without new
   * events they would look like a store without changes. Gateways are notified, and decide for their clients.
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
      if (clock.now() - openedAt >= CUT_OFF_STREAM_MS) recentlyOpened.delete(id);
    const shouldEnd = (id: StreamId): boolean => !recentlyOpened.has(id) && hub()?.isBehind(id) !== true;
    for (const [id, { application }] of this.#streams)
      if (application !== undefined && shouldEnd(id)) this.close(id);
    for (const [id] of this.#json.applications())
      if (shouldEnd(id)) this.#json.end(hub(), CUT_OFF.text, [id]);
  }

  open(message: OpenMessage): void {
    const { open, application, reply } = message;
    const refusal = this.#checkNewStream(open.stream);
    if (refusal !== undefined) return this.dependencies.refuse(reply, refusal);
    if (application === undefined) return this.#serve(message);
    if (this.#waiting.isFull) return this.dependencies.refuse(reply, TOO_MANY_STREAMS);
    const starts = open.commands.flatMap((command) => (command.kind === "create" ? [command.next] : []));
    if (this.#hasNothingFor(starts)) return this.dependencies.refuse(reply, CUT_OFF);
    const ranges = createdRanges(open.commands);
    this.#afterLeader(open.stream, ranges, (revision) => {
      this.#admit(open.stream, { application, reply }, ranges, (admissionRefusal) => {
        if (admissionRefusal === undefined) this.#serve(message, revision);
        else this.dependencies.refuse(reply, admissionRefusal);
      });
    });
  }

  openJson(message: JsonOpenMessage): void {
    const { request, application } = message;
    if (this.dependencies.hub() === undefined) return this.#json.refuse(message, NO_NODE);
    if (this.#isFull || this.#waiting.isFull) return this.#json.refuse(message, TOO_MANY_STREAMS);
    if (this.#hasNothingFor([request.from.revision])) return this.#json.refuse(message, CUT_OFF);
    const ranges = [request.spec.range];
    this.#afterLeader(undefined, ranges, (revision) => {
      this.#admit(undefined, { application, reply: message.inbox }, ranges, (forbidden) => {
        if (forbidden === undefined) this.#serveJson(message, revision);
        else this.#json.refuse(message, forbidden);
      });
    });
  }

  receiveJson(message: JsonWatchesMessage): void {
    const hub = this.dependencies.hub();
    if (hub !== undefined) this.#json.receive(hub, message);
  }

  control({ control, application, reply }: ControlMessage): void {
    const { stream: id, ack, firstCommand: first, commands, close } = control;
    const stream = this.#findStream(id, application);
    if (stream !== undefined) {
      stream.lastSeenAt = this.dependencies.clock.now();
      if (close) this.close(id);
      else {
        this.dependencies.hub()?.acknowledge(id, ack);
        if (application?.token !== undefined && application.token !== stream.application?.token)
          this.#changeToken(id, stream, application);
        this.#command({ id, first, commands }, stream);
      }
    }
    if (reply !== undefined && !close) this.#positionRequests.push({ id, stream, reply });
  }

  deliver(hub: WatchHub, delivery: WatchDelivery): void {
    const origin = this.#origin;
    if (this.#json.has(delivery.stream))
      return this.#json.deliver(hub, delivery, origin, this.#traces.forItems(delivery.items));
    const stream = this.#streams.get(delivery.stream);
    if (stream === undefined) return;
    const { source } = this.options;
    // etcd's events have no place for a trace, so gateways get none.
    const traces = stream.application && this.#traces.forItems(delivery.items);
    const message = packDelivery({ kind: "delivery", source, origin, delivery, traces });
    const { publish, publishUnsplit, logger } = this.dependencies;
    if (!stream.needsSingleMessage) return publish(stream.deliver, message);
    const bytes = encodedPayload(message);
    if (publishUnsplit(stream.deliver, bytes)) return;
    logger.warn("a watch stream is ended: max_payload of the broker is too small", { bytes: bytes.length });
    this.close(delivery.stream);
  }

  /** Responds to the position requests. Called after the deliveries of a turn. */
  respondWithPositions(): void {
    const requests = this.#positionRequests;
    this.#positionRequests = [];
    for (const request of requests) this.#sendPosition(request);
  }

  /** Sends heartbeats to JSON watches, and drops subscribers that were idle for too long. */
  tick(): void {
    const { clock, hub, origin } = this.dependencies;
    const now = clock.now();
    const current = hub();
    if (current !== undefined) this.#json.tick(current, now, origin());
    const idleBefore = now - this.options.streamIdleMs;
    for (const [id, { lastSeenAt }] of this.#streams) if (lastSeenAt < idleBefore) this.close(id);
  }

  close(id: StreamId): void {
    const hub = this.dependencies.hub();
    this.#json.end(hub, "the watch has failed: ask again, from next_revision on", [id]);
    hub?.close(id);
    this.#streams.delete(id);
  }

  /** Ends all watches in JSON. Other subscribers notice the end by themselves. */
  endJson(reason: string): void {
    this.#json.end(this.dependencies.hub(), reason);
  }

  /** Called when the hub is gone, and all streams with it. */
  hubLost(): void {
    this.endJson("the fan-out has lost the store: ask again, from next_revision on");
    this.#waiting.clear();
    this.#streams.clear();
    this.#traces = new RecentTraces(); // after a restore, the same revisions come again
  }

  /**
   * Opens an admitted stream.
   *
   * @param revision The revision of the store, if the leader has reported it after the request.
   */
  #serve({ open, application, needsSingleMessage, reply }: OpenMessage, revision?: Revision): void {
    const { publish, refuse, clock, hub, permissions } = this.dependencies;
    const { stream: id, deliver, windowBytes, parts, commands } = open;
    const refusal = this.#checkNewStream(id); // the request may have waited
    if (refusal !== undefined) return refuse(reply, refusal);
    const { min, max } = STREAM_WINDOW_BYTES;
    // Only a gateway may name the client. A stream without a client's name gets a flow of its own.
    const flow = application === undefined ? open.share : permissions.flowOf(application, reply);
    hub()?.open(id, Math.max(min, Math.min(max, windowBytes)), parts, flow ?? ["", deliver]);
    this.#streams.set(id, { deliver, reply, needsSingleMessage, application, lastSeenAt: clock.now() });
    this.#openedWhileCutOff?.set(id, clock.now());
    this.#execute({ id, first: 1, commands }, revision);
    publish(reply, encodeWatchOpened(this.options.source));
  }

  #serveJson(message: JsonOpenMessage, revision: Revision): void {
    const { hub, clock, permissions } = this.dependencies;
    const current = hub();
    if (current === undefined) return this.#json.refuse(message, NO_NODE);
    const flow = permissions.flowOf(message.application, message.inbox);
    const { stream: id, create } = this.#json.open(current, message, clock.now(), flow);
    this.#openedWhileCutOff?.set(id, clock.now());
    this.#execute({ id, first: 1, commands: [create] }, revision);
  }

  /**
   * True if the fan-out is cut off, and all watchers start after its last revision. So does a stream that was
   * ended for that reason.
   */
  #hasNothingFor(starts: readonly Revision[]): boolean {
    const revision = this.dependencies.hub()?.revision ?? 0;
    return (
      this.#openedWhileCutOff !== undefined && starts.length > 0 && starts.every((next) => next > revision)
    );
  }

  /** Returns why there can't be a new stream with this id. */
  #checkNewStream(id: StreamId): Refusal | undefined {
    const hub = this.dependencies.hub();
    if (hub === undefined) return NO_NODE;
    if (id === EVENT_STREAM || this.#json.reserves(id) || hub.has(id)) return STREAM_ID_IN_USE;
    return this.#isFull ? TOO_MANY_STREAMS : undefined;
  }

  get #origin(): WatchOrigin {
    const lineageMark = this.options.lineageMark?.();
    return {
      ...this.dependencies.origin(),
      ...(lineageMark && { lineageMark }),
      ...(this.isCutOffWithoutLeader && { isCutOff: true }),
    };
  }

  get #isFull(): boolean {
    return Math.max(this.size, this.#waiting.size) >= this.options.streamsMax;
  }

  /**
   * Carries out a request of an application once the leader has reported the revision of the store, and the
   * users. If too many requests wait, this one is dropped: subscribers repeat their commands and their token.
   *
   * @param ranges Those of the watchers that the request creates.
   */
  #afterLeader(
    id: StreamId | undefined,
    ranges: readonly KeyRange[],
    execute: (revision: Revision) => void,
  ): void {
    if (this.#waiting.isFull) return;
    this.#waiting.add(REQUEST_BYTES + totalWatcherBytes(ranges), (revision) =>
      this.dependencies.guard(id, () => execute(revision)),
    );
  }

  /**
   * A new watch of an application waits for the leader: the application may have written anywhere, and its
   * user may have changed.
   */
  #command(request: CommandRequest, stream: Stream): void {
    const { id, first, commands } = request;
    const ranges = stream.application === undefined ? [] : createdRanges(commands);
    if (ranges.length === 0) return this.#execute(request);
    this.#afterLeader(id, ranges, (revision) => {
      // The subscriber repeats its commands until they are confirmed. A watcher must count for the quota only
      // once.
      if (this.#streams.get(id) !== stream || stream.isAdmitting === true) return;
      const executedCount = this.dependencies.hub()?.commandCountOf(id) ?? 0;
      const newRanges = createdRanges(commands.slice(Math.max(0, executedCount + 1 - first)));
      if (newRanges.length === 0) return this.#execute(request, revision);
      stream.isAdmitting = true;
      this.#admit(id, { application: stream.application!, reply: stream.reply }, newRanges, (forbidden) => {
        stream.isAdmitting = false;
        if (this.#streams.get(id) !== stream) return;
        // The subscriber opens the stream again, and is told why it may not.
        if (forbidden !== undefined) this.close(id);
        else this.#execute(request, revision);
      });
    });
  }

  /**
   * Checks the permissions for new watchers, the memory and the user's quota. The first two are checked again
   * afterwards, because they may change during the quota check.
   */
  #admit(
    id: StreamId | undefined,
    { application, reply }: { readonly application: Application; readonly reply: string },
    ranges: readonly KeyRange[],
    done: (refusal: Refusal | undefined) => void,
  ): void {
    const { permissions, quotas, guard, tell } = this.dependencies;
    const refusal = (): Refusal | undefined =>
      permissions.checkNewWatch(application, ranges) ??
      this.#checkMemory(permissions.flowOf(application, reply), ranges);
    const forbidden = refusal();
    const user =
      forbidden === undefined && quotas?.isActive === true ? permissions.userOf(application) : undefined;
    if (user === undefined || ranges.length === 0) return done(forbidden);
    quotas!.reserve(user, ranges.length, (quota) => {
      const overQuota: Refusal | undefined = quota && {
        code: GrpcCode.RESOURCE_EXHAUSTED,
        text: quotaRefusalText(quota, ranges.length),
        name: "quota-exceeded",
        details: quotaDetails(quota),
      };
      guard(id, () => done(refusal() ?? overQuota));
      tell({ kind: "watchers-counted" });
    });
  }

  #checkMemory(flow: FlowKey, ranges: readonly KeyRange[]): Refusal | undefined {
    const text = this.dependencies.clientMemory?.findRefusal(flow, totalWatcherBytes(ranges));
    return text === undefined
      ? undefined
      : { code: GrpcCode.RESOURCE_EXHAUSTED, text, name: "too-many-streams" };
  }

  /**
   * Passes commands to the hub.
   *
   * @param revision Watches of new events start after it.
   */
  #execute({ id, first, commands }: CommandRequest, revision?: Revision): void {
    const started =
      revision === undefined ? commands : commands.map((command) => startingAfter(command, revision));
    this.dependencies.hub()?.command(id, first, started);
  }

  /** Finds a sender's stream. An application can't use the stream of a gateway, even if it knows the id. */
  #findStream(id: StreamId, sender: Application | undefined): Stream | undefined {
    const stream = this.#streams.get(id);
    const isSameSenderKind = (stream?.application === undefined) === (sender === undefined);
    return isSameSenderKind ? stream : undefined;
  }

  /** Replaces a stream's token. The old token counts until the new one is checked. */
  #changeToken(id: StreamId, stream: Stream, application: Application): void {
    this.#afterLeader(id, [], () => {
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
