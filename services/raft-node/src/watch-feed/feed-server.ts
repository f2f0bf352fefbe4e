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
 * How long the feed goes on after the last request for it, in milliseconds. Fan-outs ask again every second
 * at the latest.
 */
const INTEREST_TTL_MS = 4000;
/**
 * How long a batch without events may wait for the next one, in milliseconds. A fan-out that gets its first
 * watcher sends a request, which ends the wait.
 */
const POSITION_DELAY_MS = 50;
/** Reads of history that may wait at once. Further ones get no response, and fan-outs send them again. */
const HISTORY_READS_MAX = 64;
/**
 * How long the publisher of event subjects may be unresponsive before another fan-out is elected. Publishers
 * ask again every second.
 */
const PUBLISHER_TTL_MS = 3000;
/** Every candidate sends a request within this many milliseconds: they ask every second. */
const PUBLISHER_REQUEST_MS = 1500;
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
  readonly view: () => NodeView;
  readonly leaderLostAfterMs: () => number;
  /** Stores a fan-out's status report. */
  readonly storeStatusReport?: (report: StatusReport) => void;
}

interface PendingHistory {
  readonly reply: string;
  readonly requestedAt: number;
  readonly span: Span | undefined;
  isUnconfirmed: boolean;
}

/**
 * Serves watch fan-outs. They get the feed of applied events while one of them asks for it, and the history.
 * On the leader it also elects the fan-out that publishes event subjects.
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
  readonly #pendingHistories = new Map<number, PendingHistory>();
  /** The trace of a sampled request in the next batch. Fan-outs add the delivery to it. */
  nextTrace: TraceContext | undefined;
  #nextHistoryId = 1;
  #publishedRevision = 0 as Revision;
  readonly #subscribers: FeedSubscribers;
  #mode: FeedMode = "off";
  #expiry: Timer | undefined;
  #hasWarned = false;

  constructor(
    private readonly options: FeedServerOptions,
    private readonly dependencies: FeedServerDependencies,
  ) {
    this.#subscribers = new FeedSubscribers(dependencies.subjects.feed(options.memberId));
    this.#election = new PublisherElection({ ttlMs: PUBLISHER_TTL_MS, requestMs: PUBLISHER_REQUEST_MS });
    this.#positionBatcher = new FeedPositionBatcher(
      { delayMs: POSITION_DELAY_MS },
      { clock: dependencies.clock, publish: (span, traces) => this.#publishBare(span, traces) },
    );
  }

  open(): void {
    const { memberId } = this.options;
    const { transport, subjects } = this.dependencies;
    this.#subscriptions = [
      transport.subscribe(subjects.node(memberId, "feed"), (message) => this.#renew(message)),
      transport.subscribe(subjects.node(memberId, "history"), (message) =>
        this.#handleHistoryRequest(message),
      ),
      transport.subscribe(subjects.node(memberId, "seat"), (message) => this.#handleElectionRequest(message)),
    ];
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#subscriptions = [];
    this.#expiry?.cancel();
    this.#positionBatcher.clear();
    this.#pendingHistories.clear();
  }

  handleReport(report: FeedReport): void {
    if (report.kind === "feed") return this.#publishFeed(report);
    const pending = this.#pendingHistories.get(report.id);
    if (pending === undefined) return;
    this.#pendingHistories.delete(report.id);
    pending.span?.end();
    const bytes = pending.isUnconfirmed ? unconfirmedHistory(report.bytes) : report.bytes;
    this.dependencies.transport.publish(pending.reply, bytes, { lasting: true });
  }

  #publishFeed({ span, batch, withoutPrevious, traces }: Extract<FeedReport, { kind: "feed" }>): void {
    this.#publishedRevision = span.revision;
    const trace = this.nextTrace;
    this.nextTrace = undefined;
    const now = this.dependencies.clock.now();
    const { withEvents, withoutEvents } = this.#subscribers.subjects(now);
    const headers = traceHeaders(trace);
    for (const subject of withEvents) {
      // The applier may have encoded this batch before it knew what the fan-outs want. Watchers then read the
      // events from history.
      const isEnough =
        batch !== undefined && !(withoutPrevious && this.#subscribers.wantsPrevious(subject, now));
      this.#publish(subject, isEnough ? batch : encodeBareBatch(span, traces), headers);
    }
    if (withoutEvents.length > 0) this.#positionBatcher.add(span, traces);
  }

  #publishBare(span: FeedSpan, traces: RevisionTraces | undefined): void {
    const { withoutEvents } = this.#subscribers.subjects(this.dependencies.clock.now());
    const batch = encodeBareBatch(span, traces);
    for (const subject of withoutEvents) this.#publish(subject, batch, undefined);
  }

  #publish(subject: string, batch: Uint8Array, headers: Headers | undefined): void {
    this.dependencies.transport.publish(subject, batch, { lasting: true, headers });
  }

  #renew({ payload, reply }: InboundMessage): void {
    const { clock, transport, view } = this.dependencies;
    const { clusterId, memberId } = this.options;
    const now = clock.now();
    const until = now + INTEREST_TTL_MS;
    // A request that can't be decoded counts as one without events, which costs least.
    const {
      events = false,
      withoutPrev = false,
      ownSubject = "",
      note,
      presence,
    } = tryDecode(decodeFeedRequest, payload) ?? {};
    if (presence !== undefined)
      return this.dependencies.storeStatusReport?.({ ...presence, kind: "presence" });
    if (note !== undefined) this.dependencies.storeStatusReport?.({ ...note, kind: "fanout" });
    // Before this fan-out may get events, which come after the delayed positions.
    this.#positionBatcher.flush();
    const atOwnSubject = this.#subscribers.renew(ownSubject, events, now, until, !withoutPrev);
    this.#setMode();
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
        atOwnSubject,
        leaderLostAfterMs: this.dependencies.leaderLostAfterMs(),
      }),
    );
  }

  /** Tells the applier the most that any fan-out wants. */
  #setMode(): void {
    const { clock, applier } = this.dependencies;
    const now = clock.now();
    const { mode, until } = this.#subscribers.requiredMode(now);
    if (mode !== this.#mode) applier.tell({ kind: "feed", mode });
    this.#mode = mode;
    this.#expiry?.cancel();
    this.#expiry = mode === "off" ? undefined : clock.setTimer(until - now, () => this.#setMode());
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
    for (const [id, { requestedAt: askedAt, span }] of this.#pendingHistories) {
      if (now - askedAt < HISTORY_TIMEOUT_MS) break;
      this.#pendingHistories.delete(id); // the applier could not answer
      span?.end();
    }
    if (reply === undefined || this.#pendingHistories.size >= HISTORY_READS_MAX) return;
    const request = new Uint8Array(payload);
    let linearizable: true | undefined;
    try {
      ({ linearizable } = decodeHistoryRequest(request));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      if (!this.#hasWarned)
        this.dependencies.logger.warn("cannot send history to a fan-out", { why: error.message });
      this.#hasWarned = true;
      return;
    }
    const id = this.#nextHistoryId;
    this.#nextHistoryId += 1;
    const pending = { reply, requestedAt: now, span: this.#historySpan(headers), isUnconfirmed: false };
    this.#pendingHistories.set(id, pending);
    const { applier, raft } = this.dependencies;
    if (linearizable === undefined) return applier.tell({ kind: "history", id, request });
    const respond = (bytes: Uint8Array): void => {
      pending.isUnconfirmed = decodeNodeResponse(bytes).kind === "refused";
      applier.tell({ kind: "history", id, request });
    };
    // A request without reads is answered when this member has applied the read index.
    const noReads = encodeReadRequest({ reads: [], serializable: false });
    raft.tell({
      kind: "read",
      serializable: false,
      request: noReads,
      requester: { respond, span: undefined },
    });
  }

  #historySpan(headers: Headers | undefined): Span | undefined {
    const { tracer } = this.dependencies;
    if (!tracer.enabled || headers === undefined) return undefined;
    return tracer.startSpan("raft-node history", traceContextOf(headers), undefined, { kind: "server" });
  }
}
