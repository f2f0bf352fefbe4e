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
   * Writes responses that share one body, as many as the client's buffer takes. Returns false if the stream
   * should wait for `drained`.
   */
  writeShared(shared: SharedMessages): boolean;
  /** Ends the stream. Nothing is written afterwards. */
  fail(failure: RequestFailure): void;
  /**
   * Called with true when too many requests are queued, so that the sink stops reading requests. Called with
   * false when the queue is empty again.
   */
  busy?(isBusy: boolean): void;
}

export interface WatchStreamOptions {
  readonly flow: FlowKey;
  /**
   * True if the gateway opened this stream itself, for a lock or an election call. That call has already
   * passed the gateway's limits, so the stream's watchers skip the memory check.
   */
  readonly isInternal: boolean;
  readonly progressNotifyMs: number;
  /** True if the client wants the stream to end when the cluster has no leader. */
  readonly requiresLeader: boolean;
  /** Responses above this size are split if the watcher accepts fragments. */
  readonly fragmentBytes: number;
  /** The largest response that the client accepts, in bytes. */
  readonly responseBytesMax: number;
  /**
   * The maximum number of watchers in the stream. Further create requests are refused, but the stream stays
   * open.
   */
  readonly watchersMax: number;
}

export interface WatchStreamDependencies {
  readonly clock: Clock;
  readonly sink: WatchSink;
  /** Returns the member id to put into response headers. */
  readonly answerAs: () => RespondAs;
  /** Tracks the newest revision that this gateway has seen. */
  readonly newestSeen: SeenRevision & { record(revision: number): void };
  /** The memory budget for buffering revisions that are so large that they arrive in parts. */
  readonly responseBudget: ResponseBudget;
  readonly schedulers: WatchSchedulers;
  /** Counts the memory that each client's streams and watchers use, and may refuse a new watcher. */
  readonly memory: ClientMemory | undefined;
  /** A counter, shared by all watch streams, of the memory that their queued requests use. */
  readonly queuedRequestMemory: { bytes: number };
  /** Opens a stream from a fan-out. `consumer` gets each delivery, which is a numbered batch of items. */
  readonly connect: (
    consumer: (items: readonly WatchItem[], deliveryNumber: number, origin: WatchOrigin) => void,
  ) => WatchConnection;
  /**
   * Starts the trace span for a new watcher, or returns `undefined` if the trace isn't sampled. Set only if
   * tracing is on.
   */
  readonly startSpan?: ((range: KeyRange) => CallTrace | undefined) | undefined;
  /** Called when the fan-out starts to report that it reaches no leader. */
  readonly cutOff: () => void;
  readonly ended: () => void;
  /**
   * The permission checks for the ranges that the client watches. `undefined` for the gateway's internal
   * streams, whose events reach no client.
   */
  readonly watchable?: WatchableRanges | undefined;
  readonly quotas?: Pick<WatcherQuotas, "isActive" | "reserve"> | undefined;
}

type CreateRequest = Extract<WatchRequest, { kind: "create" }>;

/**
 * The state of one watcher in a client's stream. There may be hundreds of thousands of watchers, so the state
 * is kept small.
 */
interface ClientWatcher {
  readonly watchId: bigint;
  /** The protobuf encoding of `watchId`, cached on first use. */
  idBytes: Uint8Array | undefined;
  /** The watcher's key range and event options. */
  readonly spec: WatcherSpec & { readonly range: PackedRange };
  readonly startRevision: Revision;
  readonly progressNotify: boolean;
  /** True if the client accepts a large response as several fragments. */
  readonly fragment: boolean;
  /** The number that identifies the watcher towards the fan-out. The client knows only `watchId`. */
  readonly number: WatcherNumber;
  /**
   * The store's revision when the watcher was created. `undefined` until the fan-out confirms the creation.
   */
  createdAtRevision: Revision | undefined;
  /** The client has been sent all its events up to this revision. */
  sentRevision: Revision;
  /**
   * True if the watcher was cancelled before its creation was confirmed. The client then gets the "created"
   * response first and the "canceled" response after it.
   */
  isCanceled: boolean;
  /** The reason to send to the client, if the gateway cancelled the watcher. */
  cancelReason: string | undefined;
  /** True if the watcher got events since the last tick of the progress timer. */
  isActive: boolean;
  /** The trace span for creating the watcher. It ends when the fan-out confirms the creation. */
  span: CallTrace | undefined;
  /** The watcher's latest revision that was so large that it arrived in parts. */
  largeRevision: LargeRevision | undefined;
}

/** A create request without a response yet. Responses come in the order of the requests. */
type PendingCreate =
  | { readonly kind: "watcher"; readonly watcher: ClientWatcher }
  | { readonly kind: "refused"; readonly refusal: CreateRefusal };

/**
 * An item of the output queue: a response to write, or an action to run once all earlier items have been
 * written.
 */
type OutputQueueItem =
  | WatchResponsePart
  | { readonly shared: SharedMessages }
  | { readonly consumed: number }
  | RevisionPart
  | { readonly relay: RevisionRelay }
  /**
   * A marker after the responses of a large revision. When it is reached, the revision has been written and
   * its memory is released.
   */
  | { readonly sent: LargeRevision; readonly timer: Timer };

/** One part of a revision that is so large that the fan-out sends its events in several parts. */
interface RevisionPart {
  readonly part: EventsItem;
  readonly watcher: ClientWatcher;
  /** Collects all parts of the revision. */
  readonly large: LargeRevision;
}

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/**
 * The watch id in responses that belong to no single watcher: refusals of create requests, and progress
 * responses for the whole stream.
 */
const NO_WATCH_ID = -1n;
/**
 * The memory limits for queued watch requests: for one stream, and for all streams together. At either limit,
 * a stream stops reading requests.
 */
const QUEUED_REQUEST_BYTES_MAX = { perStream: 1024 * 1024, all: 16 * 1024 * 1024 };
/** The estimated memory of a watch stream without watchers. */
const EMPTY_STREAM_BYTES = 6 * 1024;
/**
 * If a client doesn't read a buffered large revision within this time, the revision stops counting against
 * the memory budget. Otherwise other streams would wait for that memory for ever.
 */
const UNREAD_REVISION_TIMEOUT_MS = 30_000;

const NEGATIVE_REVISION_REFUSAL = etcdRefusal(definiteFailure("compacted"));
const EMPTY_RANGE_REFUSAL = etcdRefusal(definiteFailure("malformed", "mvcc: watcher range is empty"));
const DUPLICATE_ID_REFUSAL = etcdRefusal(
  definiteFailure("malformed", "mvcc: duplicate watch ID provided on the WatchStream"),
);
const TOO_MANY_WATCHERS_REFUSAL = quorateRefusal(
  definiteFailure("too-many-streams", "quorate: too many watchers on this stream"),
);

/** Why a watcher is not created, and the fields of the response that say so. */
interface CreateRefusal {
  readonly failure: RequestFailure;
  readonly fields: Pick<WatchResponse, "cancelReason" | "failure">;
}

/** Builds a refusal for a reason that exists in etcd. Its response has the same fields as etcd's. */
function etcdRefusal(failure: RequestFailure): CreateRefusal {
  return { failure, fields: { cancelReason: toClientStatus(failure).message } };
}

/**
 * Builds a refusal for a reason that doesn't exist in etcd. Only such refusals include the extra `failure`
 * field, so that all other responses are identical to etcd's.
 */
function quorateRefusal(failure: RequestFailure): CreateRefusal {
  return { failure, fields: { ...etcdRefusal(failure).fields, failure: toFailureIdentity(failure) } };
}

/**
 * A client's Watch stream, with etcd's rules for ids, the order of responses, cancels, progress and
 * fragments. Events come through a `WatchConnection`, which survives the loss of a fan-out.
 *
 * Nothing is written while the client doesn't read. Events are acknowledged to the fan-out only after they
 * are written, and the fan-out stops sending when its flow-control window is full. So a client that never
 * reads uses at most two windows of memory.
 *
 * A new watcher waits until the gateway knows the current users and roles. Events wait until the gateway
 * knows the users and roles that applied when the events were written.
 */
export class WatchStream {
  readonly #connection: WatchConnection;
  readonly #watchersById = new Map<bigint, ClientWatcher>();
  readonly #watchersByNumber = new Map<WatcherNumber, ClientWatcher>();
  readonly #pendingCreates = new Deque<PendingCreate>();
  readonly #requestQueue: WatchRequestQueue;
  /**
   * The batches of items from the fan-out that wait for the current users and roles, or for the scheduler.
   */
  readonly #pendingDeliveries = new OrderedSteps();
  /** Tracks the client's watch progress requests. Created at the first such request. */
  #progressRequests: ProgressRequests | undefined;
  #lastDeliveryNumber = 0;
  /** True while the fan-out reports that it can't reach the leader. */
  #isFanoutCutOff = false;
  #hasRequestBacklog = false;
  /** The memory of the requests in `#requestQueue`. */
  #queuedRequestBytes = 0;
  /** The memory of the stream and its watchers. */
  #memoryBytes = 0;
  /** The memory that the fan-out will need for the watchers that it has not confirmed yet. */
  #unconfirmedWatcherBytes = 0;
  readonly #outputQueue = new Deque<OutputQueueItem>();
  /**
   * One revision for each fan-out delivery in `#outputQueue`. Once that delivery is written, the client has
   * all events up to this revision.
   */
  readonly #unwrittenRevisions = new Deque<number>();
  /** The cluster id, member id and term for response headers, from the fan-out's latest delivery. */
  #origin: WatchOrigin = { clusterId: 0n, memberId: 0n, term: 0, authVersion: 0 };
  #nextWatchId = 0n;
  /**
   * The newest revision and compact revision that the gateway had seen at the last create request. Watchers
   * that were created at the same revisions share this object, which saves memory.
   */
  #revisionsAtLastCreate: SeenRevision | undefined;
  #isSinkFull = false;
  /**
   * The large revision whose next part is waiting for memory. Nothing is written from the output queue
   * meanwhile.
   */
  #revisionAwaitingMemory: LargeRevision | undefined;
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
    this.#requestQueue = new WatchRequestQueue({
      waitForAuthState: this.#waitForAuthState(undefined),
      costOf: queuedRequestBytes,
      waitForScheduler: (cost) => waitForScheduler(dependencies.schedulers.requests, options.flow, cost),
      waitForQuota: (onRefused) => this.#waitForQuota(onRefused),
      handle: (request, quotaRefusal) => this.#handleQueuedRequest(request, quotaRefusal),
    });
    this.#trackMemory(EMPTY_STREAM_BYTES);
    this.#unsubscribeFromPermissions = dependencies.watchable?.onChange(() =>
      this.#cancelForbiddenWatchers(),
    );
  }

  get watcherCount(): number {
    return this.#watchersById.size;
  }

  get requiresLeader(): boolean {
    return this.options.requiresLeader;
  }

  /** True while the stream has no fan-out to get its events from. */
  get isUnserved(): boolean {
    const nextOutput = this.#outputQueue.peek();
    return (
      this.#connection.isUnserved ||
      (nextOutput !== undefined && "relay" in nextOutput && nextOutput.relay.isUnserved)
    );
  }

  /** True while the stream's fan-out reports that it can't reach the leader. */
  get isCutOff(): boolean {
    return this.#isFanoutCutOff;
  }

  /** Moves the stream to another fan-out, if there is a better one. The client notices nothing. */
  move(): void {
    this.#connection.move();
  }

  /**
   * Called when the stream has lost its fan-out. Forgets that this fan-out reported having no contact with
   * the leader.
   */
  fanoutLost(): void {
    this.#isFanoutCutOff = false;
  }

  get user(): string | undefined {
    return this.dependencies.watchable?.user();
  }

  /**
   * The number of revisions by which the client lags because it reads too slowly. 0 if no events wait to be
   * written.
   */
  get lagRevisions(): number {
    const newestRevision = this.#newestRevision;
    return Math.max(0, newestRevision - (this.#unwrittenRevisions.peek() ?? newestRevision));
  }

  get #newestRevision(): Revision {
    return Math.max(this.#connection.revision, this.dependencies.newestSeen.revision) as Revision;
  }

  receive(request: WatchRequest): void {
    if (this.#isEnded) return;
    this.#addQueuedRequestBytes(queuedRequestBytes(request));
    this.#requestQueue.add(request);
    const { perStream, all } = QUEUED_REQUEST_BYTES_MAX;
    const isOverLimit =
      this.#queuedRequestBytes >= perStream || this.dependencies.queuedRequestMemory.bytes >= all;
    // Pause only if this stream has queued requests. A stream resumes when its last queued request is done,
    // so a stream without any would never resume.
    if (isOverLimit && this.#queuedRequestBytes > 0) this.#setBusy(true);
  }

  #addQueuedRequestBytes(bytes: number): void {
    this.#queuedRequestBytes += bytes;
    this.dependencies.queuedRequestMemory.bytes += bytes;
  }

  #waitForQuota(onRefused: (refusal: QuotaRefusal) => void): CancelableWait | undefined {
    const { watchable, quotas } = this.dependencies;
    const user = quotas?.isActive === true ? watchable?.user() : undefined;
    if (user === undefined) return undefined;
    return (done) =>
      quotas!.reserve(user, 1, (refusal) => {
        if (refusal !== undefined) onRefused(refusal);
        done();
      });
  }

  #waitForAuthState(authVersion: number | undefined): CancelableWait | undefined {
    const { watchable } = this.dependencies;
    return watchable && ((done) => watchable.whenCurrent(authVersion, done));
  }

  #setBusy(isBusy: boolean): void {
    if (isBusy === this.#hasRequestBacklog) return;
    this.#hasRequestBacklog = isBusy;
    this.dependencies.sink.busy?.(isBusy);
  }

  #handleQueuedRequest(request: WatchRequest, quotaRefusal: QuotaRefusal | undefined): void {
    this.#addQueuedRequestBytes(-queuedRequestBytes(request));
    this.#execute(request, quotaRefusal);
    if (this.#queuedRequestBytes === 0 && !this.#isEnded) this.#setBusy(false);
  }

  #execute(request: WatchRequest, quotaRefusal: QuotaRefusal | undefined): void {
    switch (request.kind) {
      case "create":
        return this.#createWatcher(request, quotaRefusal);
      case "cancel":
        return this.#cancel(request.watchId);
      case "progress":
        if (this.#watchersByNumber.size === 0) return;
        this.#progressRequests ??= new ProgressRequests(this.dependencies.clock, () =>
          this.#connection.progress([]),
        );
        return this.#progressRequests.request(this.dependencies.newestSeen.revision);
      case "none":
        return;
      default:
        return assertNever(request);
    }
  }

  /** Called when the client reads again. */
  drained(): void {
    this.#isSinkFull = false;
    this.#flush();
  }

  /** Frees everything. The client gets no more responses. Idempotent. */
  end(): void {
    if (this.#isEnded) return;
    this.#trackMemory(-this.#memoryBytes);
    this.#trackUnconfirmedWatcherMemory(-this.#unconfirmedWatcherBytes);
    this.#isEnded = true;
    this.#progressTimer?.cancel();
    this.#progressRequests?.close();
    this.#unsubscribeFromPermissions?.();
    this.#requestQueue.clear();
    this.#addQueuedRequestBytes(-this.#queuedRequestBytes);
    this.#pendingDeliveries.clear();
    this.#connection.close();
    for (const output of this.#outputQueue.drain()) {
      if ("part" in output) output.large.release();
      else if ("relay" in output) output.relay.close();
      else if ("sent" in output) releaseSentRevision(output);
    }
    for (const { span, largeRevision } of this.#watchersByNumber.values()) {
      span?.endAsAbandoned();
      largeRevision?.release();
    }
    this.dependencies.ended();
  }

  fail(failure: RequestFailure): void {
    if (this.#isEnded) return;
    for (const { span } of this.#watchersByNumber.values()) span?.end(failure);
    this.end();
    this.dependencies.sink.fail(failure);
  }

  #createWatcher(request: CreateRequest, quotaRefusal: QuotaRefusal | undefined): void {
    const packedRange = PackedRange.of(request.range);
    const permissionError = this.dependencies.watchable?.checkNewWatch(request.range);
    const refusal =
      this.#validateCreate(request, permissionError) ??
      (quotaRefusal && quorateRefusal(quotaExceeded(quotaRefusal))) ??
      this.#checkMemory(packedRange);
    const span = this.dependencies.startSpan?.(request.range);
    if (refusal !== undefined) {
      span?.end(refusal.failure);
      this.#pendingCreates.push({ kind: "refused", refusal });
      this.#connection.open();
      return this.#respondToCreates();
    }
    const { revision, compactRevision } = this.dependencies.newestSeen;
    if (
      this.#revisionsAtLastCreate?.revision !== revision ||
      this.#revisionsAtLastCreate.compactRevision !== compactRevision
    )
      this.#revisionsAtLastCreate = { revision, compactRevision };
    const { prevKv, noPut, noDelete, startRevision, progressNotify, fragment } = request;
    const spec = { range: packedRange, prevKv, noPut, noDelete };
    const watcherNumber = this.#connection.create(
      spec,
      startRevision,
      traceHeaders(span?.context),
      this.#revisionsAtLastCreate,
    );
    const watchId = request.watchId === 0n ? this.#allocateId() : request.watchId;
    const watcher: ClientWatcher = {
      watchId,
      idBytes: undefined,
      spec,
      startRevision,
      progressNotify,
      fragment,
      number: watcherNumber,
      createdAtRevision: undefined,
      sentRevision: Math.max(0, startRevision - 1) as Revision,
      isCanceled: false,
      cancelReason: undefined,
      isActive: false,
      span,
      largeRevision: undefined,
    };
    this.#trackMemory(estimateWatcherMemory(packedRange));
    this.#trackUnconfirmedWatcherMemory(estimateWatcherBytes(packedRange));
    this.#watchersById.set(watcher.watchId, watcher);
    this.#watchersByNumber.set(watcherNumber, watcher);
    this.#pendingCreates.push({ kind: "watcher", watcher });
    if (progressNotify) this.#startProgressTimer();
  }

  #validateCreate(
    { startRevision, range, watchId }: CreateRequest,
    permissionError: FailureCode | undefined,
  ): CreateRefusal | undefined {
    if (startRevision < 0) return NEGATIVE_REVISION_REFUSAL;
    if (permissionError !== undefined)
      return {
        failure: definiteFailure(permissionError),
        fields: { cancelReason: formatCancelReason(permissionError) },
      };
    if (isEmptyRange(range)) return EMPTY_RANGE_REFUSAL;
    if (watchId !== 0n && this.#watchersById.has(watchId)) return DUPLICATE_ID_REFUSAL;
    return this.#watchersById.size >= this.options.watchersMax ? TOO_MANY_WATCHERS_REFUSAL : undefined;
  }

  #checkMemory(range: PackedRange): CreateRefusal | undefined {
    const { isInternal, flow } = this.options;
    const refusalText = isInternal
      ? undefined
      : this.dependencies.memory?.findRefusal(flow, estimateWatcherMemory(range));
    return refusalText === undefined
      ? undefined
      : quorateRefusal(definiteFailure("too-many-streams", refusalText));
  }

  #trackMemory(bytes: number): void {
    if (this.#isEnded) return;
    this.#memoryBytes += bytes;
    this.dependencies.memory?.charge(this.options.flow, bytes);
  }

  #trackUnconfirmedWatcherMemory(bytes: number): void {
    if (this.#isEnded) return;
    this.#unconfirmedWatcherBytes += bytes;
    this.dependencies.memory?.reservePending(bytes);
  }

  #cancelForbiddenWatchers(): void {
    for (const watcher of [...this.#watchersById.values()]) {
      if (watcher.isCanceled) continue;
      const permissionError = this.dependencies.watchable?.checkOpenWatch(watcher.spec.range.unpacked());
      if (permissionError === undefined) continue;
      watcher.isCanceled = true;
      watcher.cancelReason = formatCancelReason(permissionError);
      if (watcher.createdAtRevision !== undefined) this.#finishCancel(watcher);
    }
    this.#flush();
  }

  #allocateId(): bigint {
    while (this.#watchersById.has(this.#nextWatchId)) this.#nextWatchId += 1n;
    const id = this.#nextWatchId;
    this.#nextWatchId += 1n;
    return id;
  }

  #cancel(watchId: bigint): void {
    const watcher = this.#watchersById.get(watchId);
    if (watcher === undefined || watcher.isCanceled) return;
    if (watcher.createdAtRevision === undefined) {
      watcher.isCanceled = true; // the cancel response is sent later, after the "created" response
      return;
    }
    this.#finishCancel(watcher);
    this.#flush();
  }

  #finishCancel(watcher: ClientWatcher): void {
    const { cancelReason } = watcher;
    // A client may resume watching after the revision in the response header. So if this watcher may still
    // lack events, the header must have the last revision that was sent to it.
    const mayLackEvents =
      cancelReason !== undefined ||
      this.#pendingDeliveries.size > 0 ||
      this.#connection.isBehind(watcher.number);
    if (this.#watchersById.delete(watcher.watchId))
      this.#trackMemory(-estimateWatcherMemory(watcher.spec.range));
    if (this.#watchersByNumber.has(watcher.number)) this.#connection.cancel(watcher.number);
    this.#removeWatcher(watcher);
    this.#queueResponse({
      watchId: watcher.watchId,
      revision: mayLackEvents ? Math.min(watcher.sentRevision, this.#newestRevision) : this.#newestRevision,
      canceled: true,
      ...(cancelReason === undefined ? {} : { cancelReason }),
    });
  }

  #removeWatcher({ number, largeRevision }: ClientWatcher): void {
    this.#watchersByNumber.delete(number);
    if (largeRevision === undefined || largeRevision.isComplete) return;
    largeRevision.release();
    if (this.#revisionAwaitingMemory === largeRevision) this.#revisionAwaitingMemory = undefined;
  }

  /**
   * Queues a delivery (a batch of watch items) from the fan-out. The delivery waits until this gateway knows
   * the users and roles that applied when its events were written.
   */
  #enqueueDelivery(items: readonly WatchItem[], deliveryNumber: number, origin: WatchOrigin): void {
    const wasCutOff = this.#isFanoutCutOff;
    this.#isFanoutCutOff = origin.isCutOff === true;
    if (this.#isFanoutCutOff && !wasCutOff) this.dependencies.cutOff();
    // A heartbeat from the fan-out has no items, and repeats the previous delivery number. It only reports
    // the revision that the fan-out has reached. Drop it while other deliveries are queued: the next
    // heartbeat follows within a second.
    if (deliveryNumber === this.#lastDeliveryNumber && this.#pendingDeliveries.size > 0) return;
    this.#lastDeliveryNumber = deliveryNumber;
    const { authVersion } = origin;
    const knowsAuthState = this.dependencies.watchable?.knowsAuthVersion(authVersion) === true;
    const schedulerWait =
      items.length === 0
        ? undefined
        : waitForScheduler(this.dependencies.schedulers.deliveries, this.options.flow, costOfItems(items));
    const wait = inSequence(knowsAuthState ? undefined : this.#waitForAuthState(authVersion), schedulerWait);
    this.#pendingDeliveries.add(() => this.#deliver(items, deliveryNumber, origin), wait);
  }

  #deliver(items: readonly WatchItem[], deliveryNumber: number, origin: WatchOrigin): void {
    this.#origin = { ...origin, memberId: this.dependencies.answerAs() ?? origin.memberId };
    if (items.length > 0) this.dependencies.newestSeen.record(this.#connection.revision);
    for (const item of items) this.#handleItem(item);
    const nextRevision = items.findLast((item) => item.kind === "events")?.next;
    this.#unwrittenRevisions.push(nextRevision === undefined ? this.#connection.revision : nextRevision - 1);
    this.#outputQueue.push({ consumed: deliveryNumber });
    // A refused create can't be answered until a delivery has brought the fan-out's revision.
    this.#respondToCreates();
    this.#flush();
  }

  #handleItem(item: WatchItem): void {
    if (item.kind === "progress") return this.#handleProgress(item.revision, item.watchers);
    if (item.kind === "events") return this.#handleEvents(item);
    const watcher = this.#watchersByNumber.get(item.watcher);
    if (watcher === undefined) return; // the watcher was cancelled
    switch (item.kind) {
      case "created":
        watcher.createdAtRevision = item.revision;
        watcher.sentRevision = (item.next - 1) as Revision;
        this.#trackUnconfirmedWatcherMemory(-estimateWatcherBytes(watcher.spec.range));
        watcher.span?.end(undefined, item.revision);
        watcher.span = undefined;
        return this.#respondToCreates();
      case "compacted":
        // As in etcd, the watch id stays in use until the client cancels the watcher.
        this.#removeWatcher(watcher);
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
    for (
      let pendingCreate = this.#pendingCreates.peek();
      pendingCreate !== undefined;
      pendingCreate = this.#pendingCreates.peek()
    ) {
      if (pendingCreate.kind === "watcher" && pendingCreate.watcher.createdAtRevision === undefined) break;
      this.#pendingCreates.shift();
      if (pendingCreate.kind === "refused") {
        this.#queueResponse({
          watchId: NO_WATCH_ID,
          revision: this.#newestRevision,
          created: true,
          canceled: true,
          ...pendingCreate.refusal.fields,
        });
        continue;
      }
      // Respond with the revision at which the watcher was created, not the current revision. A client may
      // resume from this revision, and later events haven't been sent yet.
      const { watchId, createdAtRevision = revision } = pendingCreate.watcher;
      this.#queueResponse({ watchId, revision: createdAtRevision, created: true });
      if (pendingCreate.watcher.isCanceled) this.#finishCancel(pendingCreate.watcher);
    }
    this.#flush();
  }

  #handleEvents(item: EventsItem): void {
    const { watchers, revision, events, nextSub } = item;
    const encodedWatchIds: Uint8Array[] = [];
    for (const watcherNumber of watchers) {
      const watcher = this.#watchersByNumber.get(watcherNumber);
      if (watcher === undefined) continue; // the watcher was cancelled
      watcher.isActive = true;
      if (nextSub !== undefined || watcher.largeRevision?.isComplete === false)
        this.#handleLargeRevisionPart(watcher, item);
      else if (watcher.fragment) this.#respondInFragments(watcher, revision, events);
      else if (watchers.length === 1 && events.length === 1)
        this.#respondWithEvent(watcher, revision, events[0]!);
      else encodedWatchIds.push((watcher.idBytes ??= copyEncodedId(watcher.watchId)));
      watcher.sentRevision = revision;
    }
    if (encodedWatchIds.length === 0) return;
    const sharedBody = encodeSharedResponse(this.#origin, revision, events);
    this.#outputQueue.push({ shared: new SharedMessages(encodedWatchIds, sharedBody) });
  }

  /** Queues a response with a single event, which is the most frequent case. The event is not copied here. */
  #respondWithEvent({ watchId }: ClientWatcher, revision: Revision, event: Uint8Array): void {
    const head = encodeBeforeEvent({ origin: this.#origin, revision, watchId }, event);
    this.#outputQueue.push({ shared: new SharedMessages([head], event) });
  }

  #handleLargeRevisionPart(watcher: ClientWatcher, part: EventsItem): void {
    const { watchId, number } = watcher;
    const { responseBudget } = this.dependencies;
    const { responseBytesMax, flow } = this.options;
    if (watcher.largeRevision?.isComplete !== false) {
      const format = this.#responseFormat(watcher);
      watcher.largeRevision = new LargeRevision(
        { revision: part.next, flow, form: format, responseBytesMax },
        responseBudget,
      );
    }
    const { largeRevision } = watcher;
    const cancelReason = largeRevision.countPart(part.events);
    if (cancelReason !== undefined) {
      this.#connection.cancel(number);
      this.#removeWatcher(watcher);
      return this.#queueResponse({
        watchId,
        revision: watcher.sentRevision,
        canceled: true,
        ...quorateRefusal(definiteFailure("message-too-large", cancelReason)).fields,
      });
    }
    largeRevision.isComplete = part.nextSub === undefined;
    this.#outputQueue.push({ part, watcher, large: largeRevision });
  }

  #responseFormat({ fragment }: ClientWatcher): ResponseFormat {
    if (fragment) return { kind: "fragments", bytesMax: this.options.fragmentBytes };
    return { kind: this.dependencies.sink.takesParts === true ? "parts" : "whole" };
  }

  /**
   * Buffers the part of a large revision that is at the head of the output queue, as soon as the budget has
   * memory for it.
   */
  #bufferPart(revisionPart: RevisionPart): void {
    const { part, large } = revisionPart;
    let hasAddReturned = false;
    this.#revisionAwaitingMemory = large;
    large.add(
      part.events,
      (refusal) => {
        this.#revisionAwaitingMemory = undefined;
        // Memory was refused because all streams that hold memory are waiting for more. End this stream to
        // break the deadlock. Its client reconnects and continues at the same revision.
        if (refusal !== undefined) return this.fail(definiteFailure("stopped"));
        this.#outputQueue.shift();
        if (part.nextSub === undefined) this.#queueCompleteRevision(revisionPart);
        if (hasAddReturned) this.#flush();
      },
      part.nextSub === undefined,
    );
    hasAddReturned = true;
  }

  /** Puts the responses of a complete revision before everything else in the queue. */
  #queueCompleteRevision({ part: { revision }, watcher: { watchId, spec }, large }: RevisionPart): void {
    const laterOutputs = this.#outputQueue.drain();
    const builder = new RevisionResponseBuilder(large.options.form, large.size.bytes, (fragment) =>
      encodeWatchResponse({ origin: this.#origin, revision, watchId, fragment }),
    );
    if (large.mustBeReadAgain) this.#outputQueue.push({ relay: this.#createRelay(spec, large, builder) });
    else {
      for (const part of builder.buildParts(large.take())) this.#outputQueue.push(part);
      const timer = this.dependencies.clock.setTimer(UNREAD_REVISION_TIMEOUT_MS, () => large.release());
      this.#outputQueue.push({ sent: large, timer });
    }
    for (const entry of laterOutputs) this.#outputQueue.push(entry);
  }

  /**
   * Creates a reader that fetches a large revision from a fan-out again, because its events didn't fit into
   * memory.
   */
  #createRelay(
    spec: WatcherSpec,
    { options, size }: LargeRevision,
    builder: RevisionResponseBuilder,
  ): RevisionRelay {
    return new RevisionRelay(
      { spec, revision: options.revision, events: size.events, builder },
      {
        connect: this.dependencies.connect,
        arrived: () => this.#flush(),
        // A compaction removed events of a response that is already partly sent, and that response can't be
        // withdrawn. So end the stream. The client reconnects and then gets the compaction error.
        compacted: () => this.fail(definiteFailure("stopped")),
      },
    );
  }

  #respondInFragments({ watchId }: ClientWatcher, revision: Revision, events: readonly Uint8Array[]): void {
    const fragments = splitIntoFragments(events, this.options.fragmentBytes);
    fragments.forEach((fragmentEvents, index) => {
      this.#queueResponse({
        watchId,
        revision,
        events: fragmentEvents,
        fragment: index < fragments.length - 1,
      });
    });
  }

  /** Handles a progress item: these watchers have been sent all events up to `revision`. */
  #handleProgress(revision: Revision, watcherNumbers: readonly WatcherNumber[]): void {
    const hasReachedStartRevision = ({ startRevision }: ClientWatcher): boolean => revision >= startRevision;
    if (watcherNumbers.length === 0) {
      if (this.#progressRequests?.onResponse(revision) === false) return;
      if (
        ![...this.#watchersByNumber.values()].every(
          (watcher) => watcher.createdAtRevision !== undefined && hasReachedStartRevision(watcher),
        )
      )
        return;
      if (this.#watchersByNumber.size > 0) this.#queueResponse({ watchId: NO_WATCH_ID, revision });
      return;
    }
    for (const watcherNumber of watcherNumbers) {
      const watcher = this.#watchersByNumber.get(watcherNumber);
      if (watcher !== undefined && !watcher.isActive && hasReachedStartRevision(watcher)) {
        this.#queueResponse({ watchId: watcher.watchId, revision });
      }
    }
  }

  #startProgressTimer(): void {
    if (this.#progressTimer !== undefined) return;
    this.#progressTimer = this.dependencies.clock.setTimer(this.options.progressNotifyMs, () => {
      this.#progressTimer = undefined;
      const progressWatchers = [...this.#watchersByNumber.values()].filter(
        ({ progressNotify }) => progressNotify,
      );
      const idleWatchers = progressWatchers.filter(
        (watcher) => watcher.createdAtRevision !== undefined && !watcher.isActive,
      );
      for (const watcher of progressWatchers) watcher.isActive = false;
      if (idleWatchers.length > 0) this.#connection.progress(idleWatchers.map(({ number }) => number));
      if (progressWatchers.length > 0) this.#startProgressTimer();
    });
  }

  #queueResponse(response: Omit<WatchResponse, "origin">): void {
    this.dependencies.newestSeen.record(response.revision);
    this.#outputQueue.push({ response: encodeWatchResponse({ origin: this.#origin, ...response }) });
  }

  /** Writes the output queue. An exception ends only this stream. */
  #flush(): void {
    try {
      this.#writeOutputQueue();
    } catch (error) {
      this.fail(definiteFailure("internal", `quorate: cannot send a watch response: ${messageOf(error)}`));
    }
  }

  #writeOutputQueue(): void {
    const { sink } = this.dependencies;
    while (!this.#isSinkFull && this.#revisionAwaitingMemory === undefined && !this.#isEnded) {
      const output = this.#outputQueue.peek();
      if (output === undefined) return;
      if ("part" in output) {
        this.#bufferPart(output);
        continue;
      }
      if ("relay" in output && !output.relay.isDone) {
        const part = output.relay.next();
        if (part === undefined) return;
        this.#writePart(part);
        continue;
      }
      if ("shared" in output) {
        this.#isSinkFull = !sink.writeShared(output.shared);
        if (output.shared.remaining > 0) continue;
      }
      this.#outputQueue.shift();
      if ("consumed" in output) {
        this.#unwrittenRevisions.shift();
        this.#connection.consumed(output.consumed);
      } else if ("sent" in output) releaseSentRevision(output);
      else if ("response" in output) this.#writePart(output);
    }
  }

  #writePart({ head, response, followingBytes }: WatchResponsePart): void {
    const bytes = head === undefined ? response : Buffer.concat([head, response]);
    this.#isSinkFull = !this.dependencies.sink.write(bytes, followingBytes);
  }
}

/**
 * Encodes a watch id and copies it out of the encoder's buffer pool. Without the copy, the cached id would
 * keep the whole pool buffer in memory.
 */
function copyEncodedId(watchId: bigint): Uint8Array {
  return new Uint8Array(encodeWatchId(watchId));
}

/**
 * Estimates the memory of a watcher, in bytes. The keys count several times, because they are copied on their
 * way to the fan-out.
 */
function estimateWatcherMemory({ keyBytes }: PackedRange): number {
  return 512 + 3 * keyBytes;
}

/** Returns the memory of a queued request, which is also its cost for the scheduler. */
function queuedRequestBytes(request: WatchRequest): number {
  const { key, rangeEnd } = request.kind === "create" ? request.range : {};
  return 1024 + 3 * ((key?.length ?? 0) + (rangeEnd?.length ?? 0));
}

/**
 * Formats a cancel reason in the way that Go prints a gRPC error. etcd's Go client matches this exact text to
 * decide whether to log in again.
 */
function formatCancelReason(refusal: FailureCode): string {
  return goErrorText(toClientStatus(definiteFailure(refusal)));
}

function releaseSentRevision({ sent, timer }: { readonly sent: LargeRevision; readonly timer: Timer }): void {
  timer.cancel();
  sent.release();
}
