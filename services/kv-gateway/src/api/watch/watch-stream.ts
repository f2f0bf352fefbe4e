import { assertNever, Deque, type Clock, type Timer, messageOf } from "@quorate/base";
import type { WatchConnection } from "@quorate/client/internal";
import type { ClientMemory } from "@quorate/memory";
import { isEmptyRange, type KeyRange, type Revision } from "@quorate/mvcc";
import { traceHeaders } from "@quorate/telemetry";
import type { WatcherQuotas } from "@quorate/tokens";
import {
  estimateWatcherBytes,
  PackedRange,
  type SeenRevision,
  type WatcherNumber,
  type WatcherSpec,
  type WatchItem,
} from "@quorate/watch";
import {
  encodeBeforeEvent,
  encodeWatchId,
  encodeWatchResponse,
  type RespondAs,
  type WatchRequest,
  type WatchResponse,
} from "@quorate/wire";
import { SharedMessages } from "@quorate/grpc";
import type { QuotaRefusal, FlowKey, WatchOrigin } from "@quorate/protocol";
import {
  goErrorText,
  toFailureIdentity,
  quotaExceeded,
  toClientStatus,
  definiteFailure,
  type FailureCode,
  type RequestFailure,
} from "../../call/request-failure";
import type { CallTrace, WatchableRanges } from "../../call/api-method";
import type { ResponseBudget } from "../response-budget";
import { LargeRevision } from "./large-revision";
import { ProgressRequests } from "./progress-requests";
import { WatchRequestQueue } from "./watch-request-queue";
import {
  splitIntoFragments,
  RevisionResponseBuilder,
  type ResponseFormat,
  type WatchResponsePart,
} from "./revision-response-builder";
import { RevisionRelay } from "./revision-relay";
import { encodeSharedResponse } from "./shared-responses";
import { inSequence, OrderedSteps, type CancelableWait } from "./ordered-steps";
import { costOfItems, waitForScheduler, type WatchSchedulers } from "./watch-schedulers";

/** Receives the responses of a stream. */
export interface WatchSink {
  /** True if a response may be written in parts. */
  readonly takesParts?: boolean | undefined;
  /**
   * Writes an encoded WatchResponse, like `StreamSink.send`. Returns false if the stream should wait for
   * `drained`.
   */
  write(response: Uint8Array, followingBytes?: number): boolean;
  /**
   * Writes as many of the responses as the client's buffer takes. Returns false if the stream should wait for
   * `drained`.
   */
  writeShared(shared: SharedMessages): boolean;
  /** Ends the stream. Nothing is written afterwards. */
  fail(failure: RequestFailure): void;
  /** Called with true when many requests wait for their check, so that no more should be read. */
  busy?(isBusy: boolean): void;
}

export interface WatchStreamOptions {
  readonly flow: FlowKey;
  /**
   * True if the gateway itself watches, for a lock or an election. That call was admitted already, so its
   * watchers skip the memory check.
   */
  readonly isInternal: boolean;
  readonly progressNotifyMs: number;
  /** True if the client wants the stream to end when the cluster has no leader. */
  readonly requiresLeader: boolean;
  readonly fragmentBytes: number;
  /** The largest response that the client accepts, in bytes. */
  readonly responseBytesMax: number;
  /** The most watchers of a stream. More are refused, and the stream continues. */
  readonly watchersMax: number;
}

export interface WatchStreamDependencies {
  readonly clock: Clock;
  readonly sink: WatchSink;
  /** Returns the member id to put into response headers. */
  readonly answerAs: () => RespondAs;
  readonly newestSeen: SeenRevision & { record(revision: number): void };
  /** Memory for revisions that come in parts. */
  readonly responseBudget: ResponseBudget;
  readonly schedulers: WatchSchedulers;
  readonly memory: ClientMemory | undefined;
  /** The memory of the waiting requests of all streams. */
  readonly queuedRequestMemory: { bytes: number };
  readonly connect: (
    consumer: (items: readonly WatchItem[], delivery: number, origin: WatchOrigin) => void,
  ) => WatchConnection;
  /** Set if tracing is on. Returns `undefined` for a trace that isn't sampled. */
  readonly startSpan?: ((range: KeyRange) => CallTrace | undefined) | undefined;
  /** Called when the fan-out starts to report that it reaches no leader. */
  readonly cutOff: () => void;
  readonly ended: () => void;
  /**
   * The ranges that the client may watch. `undefined`: the gateway watches for itself, and no event reaches a
   * client.
   */
  readonly watchable?: WatchableRanges | undefined;
  readonly quotas?: Pick<WatcherQuotas, "isActive" | "reserve"> | undefined;
}

type CreateRequest = Extract<WatchRequest, { kind: "create" }>;

/** A watcher of the client. There may be hundreds of thousands, so it keeps no more than it needs. */
interface ClientWatcher {
  readonly watchId: bigint;
  /** The encoded `watchId`, once a response has needed it. */
  idBytes: Uint8Array | undefined;
  readonly spec: WatcherSpec & { readonly range: PackedRange };
  readonly startRevision: Revision;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
  readonly number: WatcherNumber;
  /** The store's revision when the watcher was created. `undefined` until then. */
  createdAtRevision: Revision | undefined;
  /** The client has been sent all its events up to this revision. */
  sentRevision: Revision;
  /** True if it was cancelled before its creation was confirmed. Both are confirmed, in this order. */
  isCanceled: boolean;
  /** Set if the gateway has cancelled it. */
  cancelReason: string | undefined;
  /** True if it got events since the last tick of the progress timer. */
  isActive: boolean;
  /** The trace span of the creation, until that is confirmed. */
  span: CallTrace | undefined;
  /** The last revision that came in parts. */
  largeRevision: LargeRevision | undefined;
}

/** A create request without a response yet. Responses come in the order of the requests. */
type PendingCreate =
  | { readonly kind: "watcher"; readonly watcher: ClientWatcher }
  | { readonly kind: "refused"; readonly refusal: Refusal };

/** An entry of the output queue: a response, or an action for when everything before it was written. */
type Outgoing =
  | WatchResponsePart
  | { readonly shared: SharedMessages }
  | { readonly consumed: number }
  | RevisionPart
  | { readonly relay: RevisionRelay }
  /** The client has read the whole revision. */
  | { readonly sent: LargeRevision; readonly timer: Timer };

interface RevisionPart {
  readonly part: EventsItem;
  readonly watcher: ClientWatcher;
  readonly large: LargeRevision;
}

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/** The id in responses to refused create requests, and in those about all watchers. No watcher has it. */
const NO_WATCH_ID = -1n;
/**
 * The memory limits for queued requests, for one stream and for all. At either limit, a stream stops reading.
 */
const WAITING_BYTES_MAX = { perStream: 1024 * 1024, all: 16 * 1024 * 1024 };
/** The memory of a stream without watchers. */
const STREAM_BYTES = 6 * 1024;
/**
 * The time after which a large revision no longer counts against the budget if its client doesn't read. Other
 * streams wait for it.
 */
const UNREAD_TIMEOUT_MS = 30_000;

const REFUSED_REVISION = etcdRefusal(definiteFailure("compacted"));
const REFUSED_RANGE = etcdRefusal(definiteFailure("malformed", "mvcc: watcher range is empty"));
const REFUSED_ID = etcdRefusal(
  definiteFailure("malformed", "mvcc: duplicate watch ID provided on the WatchStream"),
);
const REFUSED_TOO_MANY = quorateRefusal(
  definiteFailure("too-many-streams", "quorate: too many watchers on this stream"),
);

/** Why a watcher is not created, and the fields of the response that say so. */
interface Refusal {
  readonly failure: RequestFailure;
  readonly fields: Pick<WatchResponse, "cancelReason" | "failure">;
}

function etcdRefusal(failure: RequestFailure): Refusal {
  return { failure, fields: { cancelReason: toClientStatus(failure).message } };
}

/**
 * Builds a refusal that etcd doesn't have. Only these carry the failure's name, so that all other responses
 * stay as etcd's are.
 */
function quorateRefusal(failure: RequestFailure): Refusal {
  return { failure, fields: { ...etcdRefusal(failure).fields, failure: toFailureIdentity(failure) } };
}

/**
 * A client's Watch stream, with etcd's rules for ids, the order of responses, cancels, progress and
 * fragments. Events come through a `WatchConnection`, which survives the loss of a fan-out.
 *
 * Nothing is written while the client doesn't read. Events are acknowledged to the fan-out only when they
 * were written, and the fan-out stops when its window is full. So a client that never reads takes two windows
 * of memory at most.
 *
 * A new watcher waits for the current users and roles. Events wait for those under which they were written.
 */
export class WatchStream {
  readonly #connection: WatchConnection;
  readonly #byId = new Map<bigint, ClientWatcher>();
  readonly #byNumber = new Map<WatcherNumber, ClientWatcher>();
  readonly #creates = new Deque<PendingCreate>();
  readonly #requests: WatchRequestQueue;
  readonly #deliveries = new OrderedSteps();
  /** Created with the client's first progress request. */
  #progress: ProgressRequests | undefined;
  #lastDelivery = 0;
  #isCutOff = false;
  #isBusy = false;
  /** The memory of the requests in `#requests`. */
  #waitingBytes = 0;
  /** The memory of the stream and its watchers. */
  #bytes = 0;
  /** The memory that the fan-out will need for the watchers that it has not confirmed yet. */
  #expectedBytes = 0;
  readonly #outputQueue = new Deque<Outgoing>();
  /**
   * For each delivery in `#outputQueue`: the revision up to which the client has its events once it is
   * written.
   */
  readonly #unwrittenRevisions = new Deque<number>();
  #origin: WatchOrigin = { clusterId: 0n, memberId: 0n, term: 0, authVersion: 0 };
  #nextId = 0n;
  /**
   * The newest revisions that the gateway had seen at the last create request. Watchers share this object,
   * which saves memory.
   */
  #seenRevision: SeenRevision | undefined;
  #isBlocked = false;
  /** The revision whose next part waits for memory. The output queue waits with it. */
  #awaitingMemory: LargeRevision | undefined;
  #progressTimer: Timer | undefined;
  #isEnded = false;
  readonly #unsubscribeFromPermissions: (() => void) | undefined;

  constructor(
    private readonly options: WatchStreamOptions,
    private readonly dependencies: WatchStreamDependencies,
  ) {
    this.#connection = dependencies.connect((items, delivery, origin) =>
      this.#enqueueDelivery(items, delivery, origin),
    );
    this.#requests = new WatchRequestQueue({
      waitForAuthState: this.#waitForAuthState(undefined),
      costOf: queuedRequestBytes,
      waitForScheduler: (cost) => waitForScheduler(dependencies.schedulers.requests, options.flow, cost),
      waitForQuota: (refused) => this.#waitForQuota(refused),
      handle: (request, overQuota) => this.#handle(request, overQuota),
    });
    this.#trackMemory(STREAM_BYTES);
    this.#unsubscribeFromPermissions = dependencies.watchable?.onChange(() => this.#cancelForbidden());
  }

  get watcherCount(): number {
    return this.#byId.size;
  }

  get requiresLeader(): boolean {
    return this.options.requiresLeader;
  }

  /** True while no fan-out serves it. */
  get isUnserved(): boolean {
    const next = this.#outputQueue.peek();
    return this.#connection.isUnserved || (next !== undefined && "relay" in next && next.relay.isUnserved);
  }

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Moves the stream to another fan-out, if there is a better one. The client notices nothing. */
  move(): void {
    this.#connection.move();
  }

  /** Called when the stream has lost its fan-out, whose cut-off report then no longer applies. */
  fanoutLost(): void {
    this.#isCutOff = false;
  }

  get user(): string | undefined {
    return this.dependencies.watchable?.user();
  }

  /** Revisions by which the client is behind because it doesn't read; 0 if nothing waits. */
  get lagRevisions(): number {
    const newest = this.#newestRevision;
    return Math.max(0, newest - (this.#unwrittenRevisions.peek() ?? newest));
  }

  get #newestRevision(): Revision {
    return Math.max(this.#connection.revision, this.dependencies.newestSeen.revision) as Revision;
  }

  receive(request: WatchRequest): void {
    if (this.#isEnded) return;
    this.#countWaiting(queuedRequestBytes(request));
    this.#requests.add(request);
    const { perStream, all } = WAITING_BYTES_MAX;
    const isOverLimit = this.#waitingBytes >= perStream || this.dependencies.queuedRequestMemory.bytes >= all;
    // A stream resumes when its last waiting request is done. Without a waiting request, it would never
    // resume.
    if (isOverLimit && this.#waitingBytes > 0) this.#setBusy(true);
  }

  #countWaiting(bytes: number): void {
    this.#waitingBytes += bytes;
    this.dependencies.queuedRequestMemory.bytes += bytes;
  }

  #waitForQuota(refused: (refusal: QuotaRefusal) => void): CancelableWait | undefined {
    const { watchable, quotas } = this.dependencies;
    const user = quotas?.isActive === true ? watchable?.user() : undefined;
    if (user === undefined) return undefined;
    return (done) =>
      quotas!.reserve(user, 1, (refusal) => {
        if (refusal !== undefined) refused(refusal);
        done();
      });
  }

  #waitForAuthState(authVersion: number | undefined): CancelableWait | undefined {
    const { watchable } = this.dependencies;
    return watchable && ((done) => watchable.whenCurrent(authVersion, done));
  }

  #setBusy(isBusy: boolean): void {
    if (isBusy === this.#isBusy) return;
    this.#isBusy = isBusy;
    this.dependencies.sink.busy?.(isBusy);
  }

  #handle(request: WatchRequest, overQuota: QuotaRefusal | undefined): void {
    this.#countWaiting(-queuedRequestBytes(request));
    this.#execute(request, overQuota);
    if (this.#waitingBytes === 0 && !this.#isEnded) this.#setBusy(false);
  }

  #execute(request: WatchRequest, overQuota: QuotaRefusal | undefined): void {
    switch (request.kind) {
      case "create":
        return this.#create(request, overQuota);
      case "cancel":
        return this.#cancel(request.watchId);
      case "progress":
        if (this.#byNumber.size === 0) return;
        this.#progress ??= new ProgressRequests(this.dependencies.clock, () => this.#connection.progress([]));
        return this.#progress.request(this.dependencies.newestSeen.revision);
      case "none":
        return;
      default:
        return assertNever(request);
    }
  }

  /** Called when the client reads again. */
  drained(): void {
    this.#isBlocked = false;
    this.#flush();
  }

  /** Frees everything. The client gets no more responses. Idempotent. */
  end(): void {
    if (this.#isEnded) return;
    this.#trackMemory(-this.#bytes);
    this.#trackExpectedMemory(-this.#expectedBytes);
    this.#isEnded = true;
    this.#progressTimer?.cancel();
    this.#progress?.close();
    this.#unsubscribeFromPermissions?.();
    this.#requests.clear();
    this.#countWaiting(-this.#waitingBytes);
    this.#deliveries.clear();
    this.#connection.close();
    for (const entry of this.#outputQueue.drain()) {
      if ("part" in entry) entry.large.release();
      else if ("relay" in entry) entry.relay.close();
      else if ("sent" in entry) release(entry);
    }
    for (const { span, largeRevision: large } of this.#byNumber.values()) {
      span?.endAsAbandoned();
      large?.release();
    }
    this.dependencies.ended();
  }

  fail(failure: RequestFailure): void {
    if (this.#isEnded) return;
    for (const { span } of this.#byNumber.values()) span?.end(failure);
    this.end();
    this.dependencies.sink.fail(failure);
  }

  #create(request: CreateRequest, overQuota: QuotaRefusal | undefined): void {
    const packed = PackedRange.of(request.range);
    const forbidden = this.dependencies.watchable?.checkNewWatch(request.range);
    const refusal =
      this.#validateCreate(request, forbidden) ??
      (overQuota && quorateRefusal(quotaExceeded(overQuota))) ??
      this.#checkMemory(packed);
    const span = this.dependencies.startSpan?.(request.range);
    if (refusal !== undefined) {
      span?.end(refusal.failure);
      this.#creates.push({ kind: "refused", refusal });
      this.#connection.open();
      return this.#respondToCreates();
    }
    const { revision, compactRevision } = this.dependencies.newestSeen;
    if (this.#seenRevision?.revision !== revision || this.#seenRevision.compactRevision !== compactRevision)
      this.#seenRevision = { revision, compactRevision };
    const { prevKv, noPut, noDelete, startRevision, progressNotify, fragment } = request;
    const spec = { range: packed, prevKv, noPut, noDelete };
    const number = this.#connection.create(
      spec,
      startRevision,
      traceHeaders(span?.context),
      this.#seenRevision,
    );
    const watchId = request.watchId === 0n ? this.#allocateId() : request.watchId;
    const watcher: ClientWatcher = {
      watchId,
      idBytes: undefined,
      spec,
      startRevision,
      progressNotify,
      fragment,
      number,
      createdAtRevision: undefined,
      sentRevision: Math.max(0, startRevision - 1) as Revision,
      isCanceled: false,
      cancelReason: undefined,
      isActive: false,
      span,
      largeRevision: undefined,
    };
    this.#trackMemory(watcherMemory(packed));
    this.#trackExpectedMemory(estimateWatcherBytes(packed));
    this.#byId.set(watcher.watchId, watcher);
    this.#byNumber.set(number, watcher);
    this.#creates.push({ kind: "watcher", watcher });
    if (progressNotify) this.#startProgress();
  }

  #validateCreate(
    { startRevision, range, watchId }: CreateRequest,
    forbidden: FailureCode | undefined,
  ): Refusal | undefined {
    if (startRevision < 0) return REFUSED_REVISION;
    if (forbidden !== undefined)
      return { failure: definiteFailure(forbidden), fields: { cancelReason: formatCancelReason(forbidden) } };
    if (isEmptyRange(range)) return REFUSED_RANGE;
    if (watchId !== 0n && this.#byId.has(watchId)) return REFUSED_ID;
    return this.#byId.size >= this.options.watchersMax ? REFUSED_TOO_MANY : undefined;
  }

  #checkMemory(range: PackedRange): Refusal | undefined {
    const { isInternal, flow } = this.options;
    const text = isInternal ? undefined : this.dependencies.memory?.findRefusal(flow, watcherMemory(range));
    return text === undefined ? undefined : quorateRefusal(definiteFailure("too-many-streams", text));
  }

  #trackMemory(bytes: number): void {
    if (this.#isEnded) return;
    this.#bytes += bytes;
    this.dependencies.memory?.charge(this.options.flow, bytes);
  }

  #trackExpectedMemory(bytes: number): void {
    if (this.#isEnded) return;
    this.#expectedBytes += bytes;
    this.dependencies.memory?.reservePending(bytes);
  }

  #cancelForbidden(): void {
    for (const watcher of [...this.#byId.values()]) {
      if (watcher.isCanceled) continue;
      const forbidden = this.dependencies.watchable?.checkOpenWatch(watcher.spec.range.unpacked());
      if (forbidden === undefined) continue;
      watcher.isCanceled = true;
      watcher.cancelReason = formatCancelReason(forbidden);
      if (watcher.createdAtRevision !== undefined) this.#finishCancel(watcher);
    }
    this.#flush();
  }

  #allocateId(): bigint {
    while (this.#byId.has(this.#nextId)) this.#nextId += 1n;
    const id = this.#nextId;
    this.#nextId += 1n;
    return id;
  }

  #cancel(watchId: bigint): void {
    const watcher = this.#byId.get(watchId);
    if (watcher === undefined || watcher.isCanceled) return;
    if (watcher.createdAtRevision === undefined) {
      watcher.isCanceled = true; // confirmed later, since the creation must be confirmed first
      return;
    }
    this.#finishCancel(watcher);
    this.#flush();
  }

  #finishCancel(watcher: ClientWatcher): void {
    const { cancelReason } = watcher;
    // A client may resume after the revision in the header, so that revision must not skip events which this
    // watcher has not got.
    const mayLackEvents =
      cancelReason !== undefined || this.#deliveries.size > 0 || this.#connection.isBehind(watcher.number);
    if (this.#byId.delete(watcher.watchId)) this.#trackMemory(-watcherMemory(watcher.spec.range));
    if (this.#byNumber.has(watcher.number)) this.#connection.cancel(watcher.number);
    this.#forget(watcher);
    this.#queueResponse({
      watchId: watcher.watchId,
      revision: mayLackEvents ? Math.min(watcher.sentRevision, this.#newestRevision) : this.#newestRevision,
      canceled: true,
      ...(cancelReason === undefined ? {} : { cancelReason }),
    });
  }

  #forget({ number, largeRevision: large }: ClientWatcher): void {
    this.#byNumber.delete(number);
    if (large === undefined || large.isComplete) return;
    large.release();
    if (this.#awaitingMemory === large) this.#awaitingMemory = undefined;
  }

  /**
   * Queues a delivery from the fan-out. It waits until this gateway knows the users and roles under which its
   * events were written.
   */
  #enqueueDelivery(items: readonly WatchItem[], delivery: number, origin: WatchOrigin): void {
    const wasCutOff = this.#isCutOff;
    this.#isCutOff = origin.isCutOff === true;
    if (this.#isCutOff && !wasCutOff) this.dependencies.cutOff();
    // A delivery that only reports the position repeats the last number. It is of no use while deliveries
    // wait, and the next one follows within a second.
    if (delivery === this.#lastDelivery && this.#deliveries.size > 0) return;
    this.#lastDelivery = delivery;
    const { authVersion } = origin;
    const knowsAuthState = this.dependencies.watchable?.knowsAuthVersion(authVersion) === true;
    const schedulerWait =
      items.length === 0
        ? undefined
        : waitForScheduler(this.dependencies.schedulers.deliveries, this.options.flow, costOfItems(items));
    const wait = inSequence(knowsAuthState ? undefined : this.#waitForAuthState(authVersion), schedulerWait);
    this.#deliveries.add(() => this.#deliver(items, delivery, origin), wait);
  }

  #deliver(items: readonly WatchItem[], delivery: number, origin: WatchOrigin): void {
    this.#origin = { ...origin, memberId: this.dependencies.answerAs() ?? origin.memberId };
    if (items.length > 0) this.dependencies.newestSeen.record(this.#connection.revision);
    for (const item of items) this.#handleItem(item);
    const next = items.findLast((item) => item.kind === "events")?.next;
    this.#unwrittenRevisions.push(next === undefined ? this.#connection.revision : next - 1);
    this.#outputQueue.push({ consumed: delivery });
    this.#respondToCreates(); // the response to a refused create may have waited for a revision
    this.#flush();
  }

  #handleItem(item: WatchItem): void {
    if (item.kind === "progress") return this.#handleProgress(item.revision, item.watchers);
    if (item.kind === "events") return this.#handleEvents(item);
    const watcher = this.#byNumber.get(item.watcher);
    if (watcher === undefined) return; // it was cancelled
    switch (item.kind) {
      case "created":
        watcher.createdAtRevision = item.revision;
        watcher.sentRevision = (item.next - 1) as Revision;
        this.#trackExpectedMemory(-estimateWatcherBytes(watcher.spec.range));
        watcher.span?.end(undefined, item.revision);
        watcher.span = undefined;
        return this.#respondToCreates();
      case "compacted":
        this.#forget(watcher); // as in etcd, its id stays in use until the client cancels it
        return this.#queueResponse({
          watchId: watcher.watchId,
          revision: 0,
          canceled: true,
          compactRevision: item.compactRevision,
        });
      default:
        return assertNever(item);
    }
  }

  /** Responds to create requests in order, up to the first one whose result isn't known yet. */
  #respondToCreates(): void {
    const { revision } = this.#connection;
    if (revision === 0) return;
    for (let next = this.#creates.peek(); next !== undefined; next = this.#creates.peek()) {
      if (next.kind === "watcher" && next.watcher.createdAtRevision === undefined) break;
      this.#creates.shift();
      if (next.kind === "refused") {
        this.#queueResponse({
          watchId: NO_WATCH_ID,
          revision: this.#newestRevision,
          created: true,
          canceled: true,
          ...next.refusal.fields,
        });
        continue;
      }
      // Not the current revision: clients may resume from this one, and later events haven't been sent yet.
      const { watchId, createdAtRevision: createdAt = revision } = next.watcher;
      this.#queueResponse({ watchId, revision: createdAt, created: true });
      if (next.watcher.isCanceled) this.#finishCancel(next.watcher);
    }
    this.#flush();
  }

  #handleEvents(item: EventsItem): void {
    const { watchers, revision, events, nextSub } = item;
    const idBytes: Uint8Array[] = [];
    for (const number of watchers) {
      const watcher = this.#byNumber.get(number);
      if (watcher === undefined) continue; // it was cancelled
      watcher.isActive = true;
      if (nextSub !== undefined || watcher.largeRevision?.isComplete === false)
        this.#handlePart(watcher, item);
      else if (watcher.fragment) this.#respondInFragments(watcher, revision, events);
      else if (watchers.length === 1 && events.length === 1)
        this.#respondWithEvent(watcher, revision, events[0]!);
      else idBytes.push((watcher.idBytes ??= copyEncodedId(watcher.watchId)));
      watcher.sentRevision = revision;
    }
    if (idBytes.length === 0) return;
    const sharedBody = encodeSharedResponse(this.#origin, revision, events);
    this.#outputQueue.push({ shared: new SharedMessages(idBytes, sharedBody) });
  }

  /** Queues a response with a single event, which is the most frequent case. The event is not copied here. */
  #respondWithEvent({ watchId }: ClientWatcher, revision: Revision, event: Uint8Array): void {
    const head = encodeBeforeEvent({ origin: this.#origin, revision, watchId }, event);
    this.#outputQueue.push({ shared: new SharedMessages([head], event) });
  }

  #handlePart(watcher: ClientWatcher, part: EventsItem): void {
    const { watchId, number } = watcher;
    const { responseBudget } = this.dependencies;
    const { responseBytesMax, flow } = this.options;
    if (watcher.largeRevision?.isComplete !== false) {
      const form = this.#responseFormat(watcher);
      watcher.largeRevision = new LargeRevision(
        { revision: part.next, flow, form, responseBytesMax },
        responseBudget,
      );
    }
    const { largeRevision: large } = watcher;
    const cancelReason = large.countPart(part.events);
    if (cancelReason !== undefined) {
      this.#connection.cancel(number);
      this.#forget(watcher);
      return this.#queueResponse({
        watchId,
        revision: watcher.sentRevision,
        canceled: true,
        ...quorateRefusal(definiteFailure("message-too-large", cancelReason)).fields,
      });
    }
    large.isComplete = part.nextSub === undefined;
    this.#outputQueue.push({ part, watcher, large });
  }

  #responseFormat({ fragment }: ClientWatcher): ResponseFormat {
    if (fragment) return { kind: "fragments", bytesMax: this.options.fragmentBytes };
    return { kind: this.dependencies.sink.takesParts === true ? "parts" : "whole" };
  }

  /** Adds the part at the head of the queue to its revision, when there is memory for it. */
  #bufferPart(entry: RevisionPart): void {
    const { part, large } = entry;
    let isAsync = false;
    this.#awaitingMemory = large;
    large.add(
      part.events,
      (refusal) => {
        this.#awaitingMemory = undefined;
        // All streams that hold memory wait for more, so this one is ended. The client reopens it and
        // continues with the same revision.
        if (refusal !== undefined) return this.fail(definiteFailure("stopped"));
        this.#outputQueue.shift();
        if (part.nextSub === undefined) this.#queueCompleteRevision(entry);
        if (isAsync) this.#flush();
      },
      part.nextSub === undefined,
    );
    isAsync = true;
  }

  /** Puts the responses of a complete revision before everything else in the queue. */
  #queueCompleteRevision({ part: { revision }, watcher: { watchId, spec }, large }: RevisionPart): void {
    const laterEntries = this.#outputQueue.drain();
    const builder = new RevisionResponseBuilder(large.options.form, large.size.bytes, (fragment) =>
      encodeWatchResponse({ origin: this.#origin, revision, watchId, fragment }),
    );
    if (large.mustBeReadAgain) this.#outputQueue.push({ relay: this.#relay(spec, large, builder) });
    else {
      for (const part of builder.buildParts(large.take())) this.#outputQueue.push(part);
      const timer = this.dependencies.clock.setTimer(UNREAD_TIMEOUT_MS, () => large.release());
      this.#outputQueue.push({ sent: large, timer });
    }
    for (const entry of laterEntries) this.#outputQueue.push(entry);
  }

  #relay(
    spec: WatcherSpec,
    { options, size }: LargeRevision,
    builder: RevisionResponseBuilder,
  ): RevisionRelay {
    return new RevisionRelay(
      { spec, revision: options.revision, events: size.events, builder },
      {
        connect: this.dependencies.connect,
        arrived: () => this.#flush(),
        // A response that has begun can't be taken back. The client reopens the stream, and then learns of
        // the compaction.
        compacted: () => this.fail(definiteFailure("stopped")),
      },
    );
  }

  #respondInFragments({ watchId }: ClientWatcher, revision: Revision, events: readonly Uint8Array[]): void {
    const parts = splitIntoFragments(events, this.options.fragmentBytes);
    parts.forEach((part, index) => {
      this.#queueResponse({ watchId, revision, events: part, fragment: index < parts.length - 1 });
    });
  }

  /** Handles a progress item: these watchers have been sent all events up to `revision`. */
  #handleProgress(revision: Revision, numbers: readonly WatcherNumber[]): void {
    const hasBegun = ({ startRevision }: ClientWatcher): boolean => revision >= startRevision;
    if (numbers.length === 0) {
      if (this.#progress?.onResponse(revision) === false) return;
      if (
        ![...this.#byNumber.values()].every(
          (watcher) => watcher.createdAtRevision !== undefined && hasBegun(watcher),
        )
      )
        return;
      if (this.#byNumber.size > 0) this.#queueResponse({ watchId: NO_WATCH_ID, revision });
      return;
    }
    for (const number of numbers) {
      const watcher = this.#byNumber.get(number);
      if (watcher !== undefined && !watcher.isActive && hasBegun(watcher)) {
        this.#queueResponse({ watchId: watcher.watchId, revision });
      }
    }
  }

  #startProgress(): void {
    if (this.#progressTimer !== undefined) return;
    this.#progressTimer = this.dependencies.clock.setTimer(this.options.progressNotifyMs, () => {
      this.#progressTimer = undefined;
      const notified = [...this.#byNumber.values()].filter(({ progressNotify }) => progressNotify);
      const idle = notified.filter((watcher) => watcher.createdAtRevision !== undefined && !watcher.isActive);
      for (const watcher of notified) watcher.isActive = false;
      if (idle.length > 0) this.#connection.progress(idle.map(({ number }) => number));
      if (notified.length > 0) this.#startProgress();
    });
  }

  #queueResponse(response: Omit<WatchResponse, "origin">): void {
    this.dependencies.newestSeen.record(response.revision);
    this.#outputQueue.push({ response: encodeWatchResponse({ origin: this.#origin, ...response }) });
  }

  /** Writes the output queue. An exception ends only this stream. */
  #flush(): void {
    try {
      this.#write();
    } catch (error) {
      this.fail(definiteFailure("internal", `quorate: cannot send a watch response: ${messageOf(error)}`));
    }
  }

  #write(): void {
    const { sink } = this.dependencies;
    while (!this.#isBlocked && this.#awaitingMemory === undefined && !this.#isEnded) {
      const next = this.#outputQueue.peek();
      if (next === undefined) return;
      if ("part" in next) {
        this.#bufferPart(next);
        continue;
      }
      if ("relay" in next && !next.relay.isDone) {
        const part = next.relay.next();
        if (part === undefined) return;
        this.#writePart(part);
        continue;
      }
      if ("shared" in next) {
        this.#isBlocked = !sink.writeShared(next.shared);
        if (next.shared.remaining > 0) continue;
      }
      this.#outputQueue.shift();
      if ("consumed" in next) {
        this.#unwrittenRevisions.shift();
        this.#connection.consumed(next.consumed);
      } else if ("sent" in next) release(next);
      else if ("response" in next) this.#writePart(next);
    }
  }

  #writePart({ head, response, followingBytes }: WatchResponsePart): void {
    const bytes = head === undefined ? response : Buffer.concat([head, response]);
    this.#isBlocked = !this.dependencies.sink.write(bytes, followingBytes);
  }
}

/** Copies the encoded id out of the encoder's pool, which it would keep in memory. */
function copyEncodedId(watchId: bigint): Uint8Array {
  return new Uint8Array(encodeWatchId(watchId));
}

/** Returns the memory of a watcher. Its keys are copied on their way to the fan-out. */
function watcherMemory({ keyBytes }: PackedRange): number {
  return 512 + 3 * keyBytes;
}

/** Returns the memory of a queued request, which is also its cost for the scheduler. */
function queuedRequestBytes(request: WatchRequest): number {
  const { key, rangeEnd } = request.kind === "create" ? request.range : {};
  return 1024 + 3 * ((key?.length ?? 0) + (rangeEnd?.length ?? 0));
}

/**
 * Formats a cancel reason as a Go client prints the error. Go clients log in again when they find etcd's
 * complete text.
 */
function formatCancelReason(refusal: FailureCode): string {
  return goErrorText(toClientStatus(definiteFailure(refusal)));
}

function release({ sent, timer }: { readonly sent: LargeRevision; readonly timer: Timer }): void {
  timer.cancel();
  sent.release();
}
