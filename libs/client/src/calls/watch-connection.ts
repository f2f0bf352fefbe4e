import { Deque, type Clock, type Parcel, type Scheduler, type Timer, backOffMs } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import {
  decodeWatchDelivery,
  decodeWatchOpened,
  encodeWatchOpen,
  tryDecode,
  WATCH_CONTROLS,
  WATCH_DELIVERIES,
  type RevisionTraces,
  type WatchDeliveryMessage,
  type WatchOrigin,
} from "@quorate/protocol";
import {
  publishPayload,
  requestPayload,
  TAKES_PARTS,
  type Headers,
  type InboundMessage,
  type Inbox,
  type RequestOptions,
  type RequestResult,
  type Subscription,
  type Transport,
} from "@quorate/transport";
import {
  WatchSubscriber,
  itemSize,
  type SourceId,
  type SeenRevision,
  type StreamId,
  type WatcherNumber,
  type WatcherSpec,
  type WatchItem,
} from "@quorate/watch";
import type { QuorateError } from "../errors";
import type { WatchThrottles } from "../policy/call-policy";
import { callError, needsLogin, AccessError } from "./access-error";
import { ANONYMOUS_SESSION, type LoginSession, type RequestLogin } from "./login-session";
import type { OutageWarning } from "./outage-warning";
import { QuotaError } from "./quota-error";
import { isTemporary } from "./retry-with-backoff";
import {
  findInterceptingStream,
  toAttemptResult,
  SUBSCRIPTION_REFUSED,
  type Requests,
} from "./transport-failure";

export interface WatchConnectionOptions {
  /**
   * The ids of the client and of its connection. The fan-out uses them to divide its capacity fairly among
   * clients. Only a gateway sets this option.
   */
  readonly share?: readonly [string, string];
  /** The request header that carries the name of the client application. */
  readonly named?: Headers | undefined;
  /** The subject for a request to open a stream. Any fan-out may answer. */
  readonly openSubject: string;
  /** The subject for opening a stream at a nearby fan-out. It is tried before `openSubject`. */
  readonly nearOpenSubject?: string | undefined;
  /** Returns the subject for heartbeats and commands to the given fan-out, which serves this watch stream. */
  readonly controlSubject: (source: SourceId) => string;
  /**
   * The subject on which the fan-out delivers events. No other watch stream may use this subject. The subject
   * may change after a reconnect.
   */
  readonly deliverSubject: string;
  /** The flow control window: the bytes of events that may be in flight or not consumed yet. */
  readonly windowBytes: number;
  /** The interval of heartbeats to the fan-out, in milliseconds. */
  readonly heartbeatMs: number;
  /**
   * Heartbeat times are rounded to a multiple of this many milliseconds, so that the heartbeats of many watch
   * streams are sent together. Default: 1.
   */
  readonly heartbeatGridMs?: number;
  /**
   * How long to wait for the response to a heartbeat, in milliseconds. After two missing responses the stream
   * moves to another fan-out.
   */
  readonly answerMs: number;
}

export interface WatchConnectionDependencies {
  readonly transport: Transport;
  /**
   * Sends the requests that open a stream. Unlike `transport`, it fails a request at once if the broker
   * denies permission for it. Default: `transport`.
   */
  readonly requests?: Requests | undefined;
  /**
   * Waits until all data that the broker has sent so far have arrived here. It lets the stream tell a slow
   * link from an unresponsive fan-out. Omit it if the link to the broker is fast.
   */
  readonly drained?: (() => Promise<void>) | undefined;
  /**
   * Is notified of each failure to open a watch stream, and of each success, so that it can warn of an
   * outage.
   */
  readonly outage?: Pick<OutageWarning, "failed" | "succeeded"> | undefined;
  /**
   * Filters the deliveries of events. This function is called before each delivery is processed, with the
   * fan-out's current revision. If it returns false, the delivery is dropped.
   */
  readonly accepts?: (origin: WatchOrigin, revision: Revision) => boolean;
  /** Throttles the requests of all streams of a client. Default: requests are sent at once. */
  readonly pace?: WatchThrottles | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns a random id, never the same twice. */
  readonly newStreamId: () => StreamId;
  /**
   * Receives all watch items exactly once and in order. `delivery` is the sequence number of this group of
   * items. The callback must call the stream's `consumed(delivery)`, at once or later. Until then the items
   * count against the flow control window.
   */
  readonly consumer: (
    items: readonly WatchItem[],
    delivery: number,
    origin: WatchOrigin,
    traces?: RevisionTraces,
  ) => void;
  /** Supplies the auth token for requests. Default: none is needed. */
  readonly login?: RequestLogin | undefined;
  /**
   * Called once if the cluster rejects the user. The connection is then closed. Default: the stream retries
   * forever.
   */
  readonly refused?: (error: QuorateError) => void;
  /** Called when the watch stream has lost its fan-out or finds none. It is called once per outage. */
  readonly lost?: (() => void) | undefined;
  /** Called after `lost`, if several attempts to find a fan-out have failed. */
  readonly interrupted?: (() => void) | undefined;
}

type InboundDelivery = Pick<InboundMessage, "payload" | "isLasting" | "parcel">;

const BACK_OFF = { firstMs: 50, maxMs: 1000 };
/**
 * How many times a stream that exceeds the watcher quota is retried. The quota may be used up by the stream's
 * own earlier watchers: after a lost stream, they count until the old fan-out notices the loss. This many
 * attempts outlast that delay.
 */
const OVER_QUOTA_ATTEMPTS = 15;
/**
 * A watch stream that has never worked gives up after fan-outs have rejected it for this long.
 *
 * A limit on the number of attempts is not enough. Attempts are throttled, so with thousands of streams they
 * may take minutes. Meanwhile they would delay the heartbeats of working streams. The fan-outs would drop
 * those streams, and admit the new streams in their place.
 */
const NEW_STREAM_REJECTION_TIMEOUT_MS = 10_000;
/**
 * The number of failed attempts to open a watch stream after which the `interrupted` callback is called.
 * These attempts take 2 s if no fan-out runs, and 10 s if the fan-out hangs.
 */
const ATTEMPTS_UNTIL_INTERRUPTED = 7;
/** After this many consumed deliveries, an acknowledgement is sent without waiting for the next heartbeat. */
const DELIVERIES_PER_ACK = 32;

/**
 * A watch stream that survives the loss of messages, fan-outs and the connection to the broker. It is
 * reopened and continues after the last event.
 */
export class WatchConnection {
  /** The protocol state: the watchers, how far each has got, and the fan-out that serves them. */
  readonly #subscriber = new WatchSubscriber();
  #subscription: Inbox;
  readonly #statusSubscription: Subscription;
  /** The timer for the next heartbeat, or for the next attempt to reopen the stream. */
  #heartbeatOrReopenTimer: Timer | undefined;
  #isCommandSendScheduled = false;
  /** For each kind of request, whether a request of that kind is waiting in its throttle. */
  readonly #isThrottled = { open: false, heartbeat: false };
  #isReopening = false;
  #isLoggingIn = false;
  /** The number of token renewals since the stream last worked. */
  #tokenRenewalCount = 0;
  /** True if the stream will be reopened once the consumer has freed space in the window. */
  #waitsForWindow = false;
  /**
   * True if a fan-out may still hold this client's watchers from an earlier stream, and count them against
   * the user's watcher quota.
   */
  #mayCountAgainstQuota = false;
  #hasEverWorked = false;
  #firstRejectedAt: number | undefined;
  /**
   * True if the current stream has received a message on its delivery subscription. Responses to heartbeats
   * don't count, because they arrive on another subject.
   */
  #hasReceivedDelivery = false;
  /**
   * How many subscriptions the broker had refused on this connection when the delivery subscription was
   * created, or last received a message. A higher count later suggests that the broker has refused the
   * delivery subscription.
   */
  #refusedSubscriptionsBefore = 0;
  #missedHeartbeats = 0;
  #reopenAttempts = 0;
  /** True if the next request to open the stream goes to any fan-out, because the near one has failed. */
  #skipsNearFanout = false;
  /**
   * The deliveries that the consumer hasn't finished with yet, including deliveries from before the stream
   * was reopened.
   */
  readonly #unconsumedDeliveries = new Deque<{ readonly delivery: number; readonly bytes: number }>();
  #unconsumedBytes = 0;
  /** Bytes consumed since the last message to the fan-out. */
  #consumedBytes = 0;
  #consumedDeliveries = 0;
  /** Extra headers, such as a trace context, that are sent only with the next request. */
  #nextRequestHeaders: Headers | undefined;
  #closed = false;

  constructor(
    private readonly options: WatchConnectionOptions,
    private readonly dependencies: WatchConnectionDependencies,
  ) {
    const { transport } = dependencies;
    this.#subscription = this.#subscribe();
    // After a reconnect the client may be logged in as another user, to whom the broker would deny this
    // subscription. So the subscription is renewed for each connection.
    const inboxMayChange = transport.inboxPrefix !== undefined;
    if (inboxMayChange && transport.status !== "connected") this.#subscription.unsubscribe();
    this.#statusSubscription = transport.onStatus((status) => {
      const { subject } = this.#subscription;
      if (inboxMayChange) {
        this.#subscription.unsubscribe();
        if (status === "connected") this.#subscription = this.#subscribe();
      }
      if (status !== "connected" || this.#subscriber.stream === undefined) return;
      if (subject !== this.#subscription.subject) return this.#reopen();
      if (this.#isReopening || this.#subscriber.source === undefined) this.#open();
      else this.#sendHeartbeat();
    });
  }

  /** The highest revision received so far, or 0. */
  get revision(): Revision {
    return this.#subscriber.revision;
  }

  /** True while the watch stream is searching for a fan-out. */
  get isUnserved(): boolean {
    return this.#reopenAttempts > 0 && !this.#waitsForWindow;
  }

  /** True if some commands (create, cancel, progress) haven't been confirmed by the fan-out yet. */
  get hasUnsentCommands(): boolean {
    return this.#subscriber.hasUnsentCommands;
  }

  /** True if the fan-out still has past events to send to this watcher. */
  isBehind(watcher: WatcherNumber): boolean {
    return this.#subscriber.isBehind(watcher);
  }

  /** Abandons a fan-out that responds but is of no use, and reopens the stream at another. */
  move(): void {
    if (this.#closed || this.#isReopening) return;
    this.#isReopening = true;
    this.#skipsNearFanout = true;
    this.#closeStream();
    this.#open();
  }

  /** Opens the watch stream, unless it is open already. The first call of `create` also opens the stream. */
  open(): void {
    if (this.#subscriber.stream === undefined) this.#open();
  }

  /**
   * Creates a watcher.
   *
   * @param spec Must not change afterwards.
   * @param startRevision The first revision to receive. 0 means only new events.
   * @param headers Headers of the request, such as a trace context.
   * @param seenRevision The newest state that the client has seen elsewhere.
   */
  create(
    spec: WatcherSpec,
    startRevision: Revision,
    headers?: Headers,
    seenRevision?: SeenRevision,
  ): WatcherNumber {
    if (headers !== undefined) this.#nextRequestHeaders = headers;
    const watcher = this.#subscriber.create(spec, startRevision, seenRevision);
    // With `mergeWithNext`, this watcher must be sent in the same message as the next watcher, so nothing is
    // sent yet.
    if (spec.mergeWithNext === true) return watcher;
    if (this.#subscriber.stream === undefined) this.#open();
    else this.#sendCommandsSoon();
    return watcher;
  }

  /** Ends a watcher. The consumer gets no more items for it. */
  cancel(watcher: WatcherNumber): void {
    this.#subscriber.cancel(watcher);
    this.#sendCommandsSoon();
  }

  /**
   * Requests a progress notification for these watchers, or for all watchers if the list is empty. The
   * notification may never come.
   */
  progress(watchers: readonly WatcherNumber[]): void {
    this.#subscriber.progress(watchers);
    this.#sendCommandsSoon();
  }

  /** Called when the consumer is done with all items up to this delivery. */
  consumed(delivery: number): void {
    this.#freeWindowSpace(delivery);
    const hasProgressed = this.#subscriber.consumed(delivery);
    if (this.#closed) return;
    if (this.#isReopening) {
      if (this.#waitsForWindow && this.#hasWindowSpace) this.#open();
      return;
    }
    const hasFreedQuarterWindow = this.#consumedBytes * 4 >= this.options.windowBytes;
    // Too little was consumed for an acknowledgement of its own, so the next heartbeat will carry it.
    if (!hasProgressed || (!hasFreedQuarterWindow && this.#consumedDeliveries < DELIVERIES_PER_ACK)) return;
    const { source } = this.#subscriber;
    if (source === undefined) return;
    publishPayload(
      this.dependencies.transport,
      this.options.controlSubject(source),
      this.#buildControlMessage(false),
    );
  }

  /** Closes the stream. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#heartbeatOrReopenTimer?.cancel();
    this.#subscription.unsubscribe();
    this.#statusSubscription.unsubscribe();
    this.#closeStream();
  }

  #subscribe(): Inbox {
    const subject = this.options.deliverSubject;
    this.#refusedSubscriptionsBefore = this.#refusedSubscriptions;
    const subscription = this.dependencies.transport.subscribe(subject, (message) => {
      this.#hasReceivedDelivery = true;
      this.#refusedSubscriptionsBefore = this.#refusedSubscriptions;
      this.#receive(message);
    });
    return { subject, unsubscribe: () => subscription.unsubscribe() };
  }

  get #refusedSubscriptions(): number {
    return this.dependencies.requests?.refusedSubscriptions ?? 0;
  }

  /**
   * Handles a gap in the deliveries, normally by reopening the stream. The stream fails instead if the broker
   * seems to have refused its subscription. The broker doesn't say which subscription it refuses. So a
   * refusal is blamed on this stream's subscription if the stream has received no delivery.
   */
  #recoverFromGap(): void {
    if (this.#hasReceivedDelivery || this.#refusedSubscriptions === this.#refusedSubscriptionsBefore)
      return this.#reopen();
    this.#fail(
      callError(
        "RESOURCE_EXHAUSTED",
        { message: `Cannot watch, because ${SUBSCRIPTION_REFUSED}` },
        "definite",
      ),
    );
  }

  get #hasWindowSpace(): boolean {
    return this.#unconsumedBytes < this.options.windowBytes;
  }

  #freeWindowSpace(delivery: number): void {
    for (
      let oldest = this.#unconsumedDeliveries.peek();
      oldest !== undefined;
      oldest = this.#unconsumedDeliveries.peek()
    ) {
      if (oldest.delivery > delivery) return;
      this.#unconsumedDeliveries.shift();
      this.#unconsumedBytes -= oldest.bytes;
      this.#consumedBytes += oldest.bytes;
      this.#consumedDeliveries += 1;
    }
  }

  /**
   * Calls `send` when the throttle allows it. At most one request of each kind is queued. The request is
   * built only when it is sent.
   */
  #throttle(requestKind: keyof WatchThrottles, send: () => void): void {
    const throttle = this.dependencies.pace?.[requestKind];
    if (throttle === undefined) return send();
    if (this.#isThrottled[requestKind]) return;
    this.#isThrottled[requestKind] = true;
    throttle.whenFree(() => {
      this.#isThrottled[requestKind] = false;
      send();
    });
  }

  #open(): void {
    this.#throttle("open", () => this.#openNow());
  }

  #openNow(): void {
    if (this.#closed || this.#isLoggingIn) return;
    const { login } = this.dependencies;
    if (login?.isReady === false) return this.#logIn(login, login.session);
    // Don't open a stream while unconsumed events fill the flow control window. Each new stream gets a fresh
    // window. So a consumer that never reads would otherwise buffer another window of events after every lost
    // connection.
    this.#waitsForWindow = !this.#hasWindowSpace;
    if (this.#waitsForWindow) return;
    this.#isReopening = false;
    const { transport, requests = transport, newStreamId, pace, outage } = this.dependencies;
    const { deliverSubject, windowBytes, share, named } = this.options;
    const streamId = newStreamId();
    const commands = this.#subscriber.begin(streamId);
    const openRequest = encodeWatchOpen({
      stream: streamId,
      deliver: deliverSubject,
      windowBytes,
      commands,
      parts: true,
      share,
    });
    this.#missedHeartbeats = 0;
    this.#hasReceivedDelivery = false;
    this.#heartbeatOrReopenTimer?.cancel();
    const session = this.#session;
    this.#nextRequestHeaders = { ...this.#nextRequestHeaders, ...named, ...TAKES_PARTS };
    const releaseSlot = pace?.open.take();
    requests.request(this.#takeOpenSubject(), openRequest, this.#requestOptions(session), (result) => {
      releaseSlot?.();
      if (this.#closed || this.#isReopening || streamId !== this.#subscriber.stream) return;
      const watchFailureReason = this.dependencies.requests?.whyWatchesFail;
      if (watchFailureReason !== undefined)
        return this.#fail(
          callError(
            "FAILED_PRECONDITION",
            { message: `Cannot watch, because ${watchFailureReason}` },
            "definite",
          ),
        );
      if (this.#handleRejection(result, session)) return;
      this.#mayCountAgainstQuota ||= result.kind === "no-answer";
      const fanoutId = parseSourceId(result);
      if (fanoutId === undefined || !this.#subscriber.bind(fanoutId, streamId)) {
        if (this.#subscriber.source === undefined) {
          outage?.failed(describeOpenFailure(result));
          return this.#reopen();
        }
        // The response was lost, but a delivery has shown which fan-out serves the stream. That fan-out needs
        // heartbeats, or it would close the stream after a while.
        return this.#sendHeartbeat();
      }
      if (commands.length > 0) this.#scheduleHeartbeat();
      else this.#sendHeartbeat(); // a stream without watchers gets no deliveries, so only a heartbeat shows that it works
      if (this.#subscriber.hasUnsentCommands) this.#sendCommandsSoon();
    });
  }

  /**
   * Returns the subject for the next request to open the stream. Until a stream works, the requests alternate
   * between the nearest fan-out and any fan-out.
   */
  #takeOpenSubject(): string {
    const { openSubject, nearOpenSubject } = this.options;
    const usesNearFanout = nearOpenSubject !== undefined && !this.#skipsNearFanout;
    this.#skipsNearFanout = usesNearFanout;
    return usesNearFanout ? nearOpenSubject : openSubject;
  }

  get #session(): LoginSession {
    return this.dependencies.login?.session ?? ANONYMOUS_SESSION;
  }

  /**
   * Handles a rejection of the user: logs in again if that may help, and otherwise fails the stream. Returns
   * whether there was such a rejection.
   */
  #handleRejection(result: RequestResult, session: LoginSession): boolean {
    const { login, refused } = this.dependencies;
    const failure = toAttemptResult(result);
    if (refused === undefined || failure.kind === "ok") return false;
    // A JetStream stream that covers the cluster's subjects may answer in place of the fan-out. A watch that
    // has worked before keeps retrying in that case, until the operator has corrected the JetStream stream.
    if (this.#hasEverWorked && findInterceptingStream(result) !== undefined) return false;
    const error = callError(failure.code, failure, "definite");
    const isPermanent = result.kind === "answer" && !isTemporary(error) && this.#shouldGiveUp(error);
    if (!(error instanceof AccessError) && !isPermanent) return false;
    if (login !== undefined && this.#tokenRenewalCount < (login.renewalsMax ?? 1) && needsLogin(error)) {
      this.#tokenRenewalCount += 1;
      this.#closeStream();
      this.#logIn(login, session);
    } else this.#fail(error);
    return true;
  }

  /**
   * Returns whether to give up after a fan-out has rejected the stream. A rejection is normally retried,
   * because another fan-out may have memory for the watchers. A rejection for the user's quota is different:
   * every fan-out enforces the same quota.
   */
  #shouldGiveUp(refusal: QuorateError): boolean {
    const now = this.dependencies.clock.now();
    this.#firstRejectedAt ??= now;
    if (!this.#hasEverWorked && now - this.#firstRejectedAt >= NEW_STREAM_REJECTION_TIMEOUT_MS) return true;
    return (
      (refusal instanceof QuotaError && !this.#mayCountAgainstQuota) ||
      this.#reopenAttempts >= OVER_QUOTA_ATTEMPTS
    );
  }

  /** Logs in, and then opens the stream. */
  #logIn(login: RequestLogin, outdatedSession: LoginSession): void {
    this.#isLoggingIn = true;
    this.#isReopening = true; // nothing more may be sent on the previous stream
    this.#heartbeatOrReopenTimer?.cancel();
    const afterLogin = (error?: QuorateError): void => {
      this.#isLoggingIn = false;
      this.#isReopening = false;
      if (error === undefined) this.#open();
      else if (isTemporary(error)) {
        this.dependencies.outage?.failed(error);
        this.#reopen();
      } else if (!this.#closed) this.#fail(error);
    };
    login.renew(outdatedSession).then(() => afterLogin(), afterLogin);
  }

  #fail(error: QuorateError): void {
    this.close();
    this.dependencies.refused?.(error);
  }

  /** Opens a new stream: at once if the last one worked, otherwise with growing delays. */
  #reopen(): void {
    if (this.#isReopening) return;
    this.#isReopening = true;
    this.#closeStream();
    const delayMs = this.#reopenAttempts === 0 ? 0 : backOffMs(BACK_OFF, this.#reopenAttempts);
    this.#reopenAttempts += 1;
    if (this.#reopenAttempts === 1) this.dependencies.lost?.();
    if (this.#reopenAttempts === ATTEMPTS_UNTIL_INTERRUPTED) this.dependencies.interrupted?.();
    this.#heartbeatOrReopenTimer?.cancel();
    this.#heartbeatOrReopenTimer = this.dependencies.clock.setTimer(delayMs, () => this.#open());
  }

  /** Tells the fan-out that the stream has ended. */
  #closeStream(): void {
    const { source } = this.#subscriber;
    if (source === undefined) return;
    publishPayload(
      this.dependencies.transport,
      this.options.controlSubject(source),
      this.#buildControlMessage(true),
    );
  }

  /**
   * Sends the pending commands at the end of this event loop turn, so that many commands share one message.
   */
  #sendCommandsSoon(): void {
    if (this.#isCommandSendScheduled || this.#closed) return;
    this.#isCommandSendScheduled = true;
    this.dependencies.scheduler.post(() => {
      this.#isCommandSendScheduled = false;
      if (this.#subscriber.source !== undefined && this.#subscriber.hasUnsentCommands) this.#sendHeartbeat();
    });
  }

  #scheduleHeartbeat(): void {
    const { clock } = this.dependencies;
    const { heartbeatMs, heartbeatGridMs: gridMs = 1 } = this.options;
    const now = Math.round(clock.now());
    const dueAt = Math.round((now + heartbeatMs) / gridMs) * gridMs;
    this.#heartbeatOrReopenTimer?.cancel();
    this.#heartbeatOrReopenTimer = clock.setTimer(dueAt - now, () => this.#sendHeartbeat());
  }

  #sendHeartbeat(): void {
    this.#throttle("heartbeat", () => this.#sendHeartbeatNow());
  }

  /**
   * Sends a heartbeat with all commands that the fan-out hasn't confirmed. The response tells how far the
   * fan-out has sent the stream, which reveals lost deliveries.
   */
  #sendHeartbeatNow(): void {
    const { stream, source } = this.#subscriber;
    if (this.#closed || this.#isReopening || source === undefined) return;
    const { controlSubject } = this.options;
    this.#scheduleHeartbeat();
    const controlMessage = this.#buildControlMessage(false);
    const { transport, pace } = this.dependencies;
    const session = this.#session;
    const releaseSlot = pace?.heartbeat.take();
    requestPayload(
      transport,
      controlSubject(source),
      controlMessage,
      this.#requestOptions(session),
      (result) => {
        releaseSlot?.();
        if (this.#closed || this.#isReopening || stream !== this.#subscriber.stream) return;
        if (this.#handleRejection(result, session)) return;
        if (result.kind === "answer") return this.#receive(result);
        // The client is disconnected from the broker. The stream continues with the next heartbeat or after
        // the reconnect.
        if (result.kind === "not-sent") return;
        this.#missedHeartbeats += 1;
        if (result.kind === "no-responders") this.#reopen();
        else if (this.#missedHeartbeats === 2) this.#reopenIfUnresponsive();
      },
    );
  }

  /**
   * Waits until the data in transit from the broker have arrived, and reopens the stream only if the fan-out
   * still hasn't responded. On a slow link, heartbeat responses may be queued behind a large event. Reopening
   * would not help then, because each new stream would send that event again.
   */
  #reopenIfUnresponsive(): void {
    const { drained } = this.dependencies;
    if (drained === undefined) return this.#reopen();
    const reopenIfStillUnresponsive = (): void => {
      if (!this.#closed && this.#missedHeartbeats >= 2) this.#reopen();
    };
    drained().then(reopenIfStillUnresponsive, reopenIfStillUnresponsive);
  }

  #requestOptions({ token }: LoginSession): RequestOptions {
    const timeoutMs = this.options.answerMs;
    const headers = this.#nextRequestHeaders;
    this.#nextRequestHeaders = undefined;
    if (token !== undefined) return { timeoutMs, headers: { ...headers, Authorization: token } };
    return { timeoutMs, headers };
  }

  #buildControlMessage(closesStream: boolean): Parcel {
    this.#consumedBytes = 0;
    this.#consumedDeliveries = 0;
    const stream = this.#subscriber.stream!;
    return WATCH_CONTROLS.pack({ stream, ...this.#subscriber.control(), close: closesStream });
  }

  #receive(inbound: InboundDelivery): void {
    if (this.#closed || this.#isReopening) return;
    const message = WATCH_DELIVERIES.unpack(inbound) ?? decodeDelivery(inbound);
    // An undecodable message counts as lost, and the next delivery reveals the gap.
    if (message === undefined) return;
    if (message.kind === "unknown") {
      if (this.#subscriber.bind(message.source, message.stream)) this.#reopen();
      return;
    }
    const isCurrentStream = this.#subscriber.bind(message.source, message.delivery.stream);
    if (isCurrentStream && this.dependencies.accepts?.(message.origin, message.delivery.revision) === false)
      return;
    const receiveResult = this.#subscriber.receive(message.source, message.delivery);
    if (receiveResult.kind === "ignored") return;
    if (receiveResult.kind === "broken") return this.#recoverFromGap();
    this.#missedHeartbeats = 0;
    this.#reopenAttempts = 0;
    this.#hasEverWorked = true;
    this.dependencies.outage?.succeeded();
    this.#mayCountAgainstQuota ||= !this.#subscriber.hasUnsentCommands;
    this.#skipsNearFanout = false;
    this.#tokenRenewalCount = 0;
    this.dependencies.login?.noteAccepted?.();
    const { items, delivery } = receiveResult;
    if (message.delivery.items.length > 0) {
      const bytes = message.delivery.items.reduce((sum, item) => sum + itemSize(item), 0);
      this.#unconsumedDeliveries.push({ delivery, bytes });
      this.#unconsumedBytes += bytes;
    }
    this.dependencies.consumer(items, delivery, message.origin, message.traces);
  }
}

function decodeDelivery({ payload, isLasting }: InboundDelivery): WatchDeliveryMessage | undefined {
  // The consumer gets views into these bytes, so they must stay valid and must not be a `Buffer`.
  const { buffer, byteOffset, length } = payload;
  const bytes = isLasting === true ? new Uint8Array(buffer, byteOffset, length) : new Uint8Array(payload);
  return tryDecode(decodeWatchDelivery, bytes);
}

function describeOpenFailure(result: RequestResult): string {
  if (result.kind === "no-responders") return "no watch-fanout of this cluster answers on the broker";
  const attempt = toAttemptResult(result);
  return attempt.kind === "failed" ? attempt.message : "the answer of the watch-fanout can't be read";
}

function parseSourceId(result: RequestResult): SourceId | undefined {
  const attempt = toAttemptResult(result);
  return attempt.kind === "ok" ? tryDecode(decodeWatchOpened, attempt.payload) : undefined;
}
