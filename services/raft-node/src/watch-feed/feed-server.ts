import type { ActorRef, Clock, Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { DecodeError, tryDecode, type RevisionTraces } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import {
  traceContextOf,
  traceHeaders,
  type Logger,
  type Span,
  type TraceContext,
  type Tracer,
} from "@quorate/telemetry";
import type { Headers, InboundMessage, Subscription, Transport } from "@quorate/transport";
import {
  decodePublisherElectionRequest,
  decodeFeedRequest,
  decodeHistoryRequest,
  decodeNodeResponse,
  encodeBareBatch,
  encodePublisherElectionResponse,
  encodeFeedPosition,
  encodeReadRequest,
  unconfirmedHistory,
  type FeedSpan,
  type StatusReport,
  type PublisherElectionResponse,
  type Subjects,
} from "@quorate/wire";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import { PublisherElection } from "./publisher-election";
import { FeedSubscribers } from "./feed-subscribers";
import { FeedPositionBatcher } from "./feed-position-batcher";
import type { ApplierMessage, FeedMode, FeedReport } from "../messages/applier-messages";

/**
 * How long the member keeps publishing watch events after the last request for them, in milliseconds.
 * Fan-outs renew their request at least once a second.
 */
const FEED_SUBSCRIPTION_TTL_MS = 4000;
/**
 * Fan-outs without watchers get only position updates, which state the store's revision. Such an update may
 * be delayed for this many milliseconds, in order to merge it with later ones. A fan-out that gets its first
 * watcher sends a request, which flushes the delayed update.
 */
const POSITION_DELAY_MS = 50;
/**
 * The maximum number of history reads in progress. Further requests get no response, and the fan-outs retry
 * them.
 */
const HISTORY_READS_MAX = 64;
/**
 * One fan-out is elected to publish events on NATS subjects. If it is unresponsive for this long, another
 * fan-out is elected. The publisher renews its election every second.
 */
const PUBLISHER_TTL_MS = 3000;
/**
 * The maximum interval between two election requests of a fan-out that wants to be the publisher. Normally it
 * sends one every second.
 */
const ELECTION_REQUEST_INTERVAL_MS_MAX = 1500;
/**
 * A history read that the applier hasn't answered within this time is dropped. Fan-outs ask again after 2 s.
 */
const HISTORY_TIMEOUT_MS = 10_000;

export interface FeedServerOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
}

export interface FeedServerDependencies {
  /** A connection of its own, so that slow fan-outs do not delay Raft. */
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly applier: ActorRef<ApplierMessage>;
  readonly raft: ActorRef<RaftMessage>;
  /** Returns the member's current Raft status and applied position. */
  readonly view: () => NodeView;
  /** Returns after how long without a leader a fan-out should consider itself cut off. */
  readonly leaderLostAfterMs: () => number;
  /** Stores a fan-out's status report. */
  readonly storeStatusReport?: (report: StatusReport) => void;
}

interface PendingHistoryRead {
  readonly reply: string;
  readonly requestedAt: number;
  readonly span: Span | undefined;
  /** True if a linearizable read was requested, but Raft has refused to confirm it. */
  isUnconfirmed: boolean;
}

/**
 * Serves the watch fan-outs. It publishes the feed (the stream of applied events) while any fan-out requests
 * it, and answers reads of past events. On the leader it also elects the fan-out that publishes events on
 * NATS subjects.
 *
 * Each request for the feed is answered with the current position. The position is never ahead of the
 * published feed, because the applier reports the events of a batch before the new position, and delayed
 * batches are published first.
 */
export class FeedServer {
  #subscriptions: Subscription[] = [];
  readonly #election: PublisherElection;
  readonly #positionBatcher: FeedPositionBatcher;
  /** Reads that wait for the applier, oldest first. */
  readonly #pendingHistoryReads = new Map<number, PendingHistoryRead>();
  /**
   * The trace context of a traced request whose events are in the next feed batch. It is sent with the batch,
   * so that fan-outs can add their delivery spans to the request's trace.
   */
  nextTrace: TraceContext | undefined;
  #nextHistoryReadId = 1;
  #publishedRevision = 0 as Revision;
  readonly #subscribers: FeedSubscribers;
  /**
   * How much detail the applier puts into the feed, from nothing ("off") to events with previous values
   * ("full").
   */
  #mode: FeedMode = "off";
  #modeExpiryTimer: Timer | undefined;
  #hasWarnedOfMalformedRequest = false;

  constructor(
    private readonly options: FeedServerOptions,
    private readonly dependencies: FeedServerDependencies,
  ) {
    this.#subscribers = new FeedSubscribers(dependencies.subjects.feed(options.memberId));
    this.#election = new PublisherElection({
      ttlMs: PUBLISHER_TTL_MS,
      requestMs: ELECTION_REQUEST_INTERVAL_MS_MAX,
    });
    this.#positionBatcher = new FeedPositionBatcher(
      { delayMs: POSITION_DELAY_MS },
      { clock: dependencies.clock, publish: (span, traces) => this.#publishPositionOnly(span, traces) },
    );
  }

  open(): void {
    const { memberId } = this.options;
    const { transport, subjects } = this.dependencies;
    this.#subscriptions = [
      transport.subscribe(subjects.node(memberId, "feed"), (message) => this.#renewFeedSubscription(message)),
      transport.subscribe(subjects.node(memberId, "history"), (message) =>
        this.#handleHistoryRequest(message),
      ),
      transport.subscribe(subjects.node(memberId, "seat"), (message) => this.#handleElectionRequest(message)),
    ];
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#subscriptions = [];
    this.#modeExpiryTimer?.cancel();
    this.#positionBatcher.clear();
    this.#pendingHistoryReads.clear();
  }

  handleReport(report: FeedReport): void {
    if (report.kind === "feed") return this.#publishFeed(report);
    const pendingRead = this.#pendingHistoryReads.get(report.id);
    if (pendingRead === undefined) return;
    this.#pendingHistoryReads.delete(report.id);
    pendingRead.span?.end();
    const bytes = pendingRead.isUnconfirmed ? unconfirmedHistory(report.bytes) : report.bytes;
    this.dependencies.transport.publish(pendingRead.reply, bytes, { lasting: true });
  }

  #publishFeed({ span, batch, withoutPrevious, traces }: Extract<FeedReport, { kind: "feed" }>): void {
    this.#publishedRevision = span.revision;
    const trace = this.nextTrace;
    this.nextTrace = undefined;
    const now = this.dependencies.clock.now();
    const { withEvents, withoutEvents } = this.#subscribers.subjects(now);
    const headers = traceHeaders(trace);
    for (const subject of withEvents) {
      // The applier may have encoded this batch before it learned that the fan-outs want events or previous
      // values. In that case only the batch's range of revisions is published, and watchers read the events
      // from history.
      const hasRequestedContent =
        batch !== undefined && !(withoutPrevious && this.#subscribers.wantsPrevious(subject, now));
      this.#publish(subject, hasRequestedContent ? batch : encodeBareBatch(span, traces), headers);
    }
    if (withoutEvents.length > 0) this.#positionBatcher.add(span, traces);
  }

  #publishPositionOnly(span: FeedSpan, traces: RevisionTraces | undefined): void {
    const { withoutEvents } = this.#subscribers.subjects(this.dependencies.clock.now());
    const batch = encodeBareBatch(span, traces);
    for (const subject of withoutEvents) this.#publish(subject, batch, undefined);
  }

  #publish(subject: string, batch: Uint8Array, headers: Headers | undefined): void {
    this.dependencies.transport.publish(subject, batch, { lasting: true, headers });
  }

  #renewFeedSubscription({ payload, reply }: InboundMessage): void {
    const { clock, transport, view } = this.dependencies;
    const { clusterId, memberId } = this.options;
    const now = clock.now();
    const expiresAt = now + FEED_SUBSCRIPTION_TTL_MS;
    // A request that can't be decoded is treated as a request for revisions without events, which is the
    // cheapest kind of feed.
    const {
      events: wantsEvents = false,
      withoutPrev = false,
      ownSubject = "",
      note: statusReport,
      presence: presenceReport,
    } = tryDecode(decodeFeedRequest, payload) ?? {};
    if (presenceReport !== undefined)
      return this.dependencies.storeStatusReport?.({ ...presenceReport, kind: "presence" });
    if (statusReport !== undefined)
      this.dependencies.storeStatusReport?.({ ...statusReport, kind: "fanout" });
    // Publish the delayed position updates first, because they must precede any events that this fan-out gets
    // from now on.
    this.#positionBatcher.flush();
    const usesOwnSubject = this.#subscribers.renew(ownSubject, wantsEvents, now, expiresAt, !withoutPrev);
    this.#updateFeedMode();
    if (reply === undefined) return;
    const { raft, position, condition } = view();
    const revision = Math.max(position.revision, this.#publishedRevision) as Revision;
    const { compactRevision } = position;
    const { term, leader } = raft;
    transport.publish(
      reply,
      encodeFeedPosition({
        clusterId,
        memberId,
        term,
        leader,
        revision,
        compactRevision,
        isAuthEnabled: condition.isAuthEnabled,
        authVersion: condition.authVersion,
        atOwnSubject: usesOwnSubject,
        leaderLostAfterMs: this.dependencies.leaderLostAfterMs(),
      }),
    );
  }

  /** Tells the applier the most detailed feed mode that any fan-out currently requests. */
  #updateFeedMode(): void {
    const { clock, applier } = this.dependencies;
    const now = clock.now();
    const { mode, until } = this.#subscribers.requiredMode(now);
    if (mode !== this.#mode) applier.tell({ kind: "feed", mode });
    this.#mode = mode;
    this.#modeExpiryTimer?.cancel();
    this.#modeExpiryTimer =
      mode === "off" ? undefined : clock.setTimer(until - now, () => this.#updateFeedMode());
  }

  #handleElectionRequest({ payload, reply }: InboundMessage): void {
    if (reply === undefined) return;
    const response = this.#electionResponse(payload);
    if (response !== undefined)
      this.dependencies.transport.publish(reply, encodePublisherElectionResponse(response));
  }

  /** Returns `undefined` if the request is malformed. The sender will ask again. */
  #electionResponse(payload: Uint8Array): PublisherElectionResponse | undefined {
    const { view, clock } = this.dependencies;
    const { role, term } = view().raft;
    if (role !== "leader") return { holder: undefined, published: 0 as Revision };
    const request = tryDecode(decodePublisherElectionRequest, payload);
    return request && this.#election.handleRequest(request, term, clock.now());
  }

  #handleHistoryRequest({ payload, reply, headers }: InboundMessage): void {
    const now = this.dependencies.clock.now();
    for (const [id, { requestedAt, span }] of this.#pendingHistoryReads) {
      if (now - requestedAt < HISTORY_TIMEOUT_MS) break;
      this.#pendingHistoryReads.delete(id); // the applier could not answer
      span?.end();
    }
    if (reply === undefined || this.#pendingHistoryReads.size >= HISTORY_READS_MAX) return;
    const request = new Uint8Array(payload);
    let linearizable: true | undefined;
    try {
      ({ linearizable } = decodeHistoryRequest(request));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      if (!this.#hasWarnedOfMalformedRequest)
        this.dependencies.logger.warn("cannot send history to a fan-out", { why: error.message });
      this.#hasWarnedOfMalformedRequest = true;
      return;
    }
    const id = this.#nextHistoryReadId;
    this.#nextHistoryReadId += 1;
    const pendingRead = {
      reply,
      requestedAt: now,
      span: this.#startHistorySpan(headers),
      isUnconfirmed: false,
    };
    this.#pendingHistoryReads.set(id, pendingRead);
    const { applier, raft } = this.dependencies;
    if (linearizable === undefined) return applier.tell({ kind: "history", id, request });
    const respond = (bytes: Uint8Array): void => {
      pendingRead.isUnconfirmed = decodeNodeResponse(bytes).kind === "refused";
      applier.tell({ kind: "history", id, request });
    };
    // An empty linearizable read serves as a barrier: it is answered once this member has applied the read
    // index.
    const emptyReadRequest = encodeReadRequest({ reads: [], serializable: false });
    raft.tell({
      kind: "read",
      serializable: false,
      request: emptyReadRequest,
      requester: { respond, span: undefined },
    });
  }

  #startHistorySpan(headers: Headers | undefined): Span | undefined {
    const { tracer } = this.dependencies;
    if (!tracer.enabled || headers === undefined) return undefined;
    return tracer.startSpan("raft-node history", traceContextOf(headers), undefined, { kind: "server" });
  }
}
