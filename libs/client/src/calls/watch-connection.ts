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
   * The flow of the fan-out's fair queue that this stream belongs to: the client, and its connection. Set by
   * a gateway.
   */
  readonly share?: readonly [string, string];
  /** The header with the name of an application. */
  readonly named?: Headers | undefined;
  /** The subject for a request to open a stream. Any fan-out may answer. */
  readonly openSubject: string;
  /** The subject of a fan-out that is closer than the others. It is tried first. */
  readonly nearOpenSubject?: string | undefined;
  /** Returns the subject of the fan-out that serves the stream. */
  readonly controlSubject: (source: SourceId) => string;
  /** The subject for deliveries. No other stream may use it. It may change after a reconnect. */
  readonly deliverSubject: string;
  /** The flow control window: the bytes of events that may be in flight or not consumed yet. */
  readonly windowBytes: number;
  /** The interval of heartbeats to the fan-out, in milliseconds. */
  readonly heartbeatMs: number;
  /**
   * Heartbeats are sent when the clock shows a multiple of this, together with those of other streams.
   * Default: 1.
   */
  readonly heartbeatGridMs?: number;
  /** The timeout of a heartbeat in milliseconds. After two missing responses another fan-out is used. */
  readonly answerMs: number;
}

export interface WatchConnectionDependencies {
  readonly transport: Transport;
  /** Sends the requests that open a stream, and fails those that the broker denies. Default: `transport`. */
  readonly requests?: Requests | undefined;
  /**
   * Settles when everything that the broker has sent so far has arrived. Omit it if the link to the broker is
   * fast.
   */
  readonly drained?: (() => Promise<void>) | undefined;
  /** Is notified of each failure to open a stream, and of each success. */
  readonly outage?: Pick<OutageWarning, "failed" | "succeeded"> | undefined;
  /**
   * Filters deliveries. It is called first for each, with the revision of its fan-out. If it returns false,
   * the delivery is dropped.
   */
  readonly accepts?: (origin: WatchOrigin, revision: Revision) => boolean;
  /** Throttles the requests of all streams of a client. Default: requests are sent at once. */
  readonly pace?: WatchThrottles | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns a random id, never the same twice. */
  readonly newStreamId: () => StreamId;
  /**
   * Receives all items exactly once and in order. It must call `consumed(delivery)`, at once or later. Until
   * then the items count against the flow control window.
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
  /** Called when the stream has lost its fan-out or finds none, once until it works again. */
  readonly lost?: (() => void) | undefined;
  /** Called after `lost`, if several attempts to find a fan-out have failed. */
  readonly interrupted?: (() => void) | undefined;
}

type Inbound = Pick<InboundMessage, "payload" | "isLasting" | "parcel">;

const BACK_OFF = { firstMs: 50, maxMs: 1000 };
/**
 * How many times a stream that exceeds the watcher quota retries. The watchers of a lost stream count against
 * the quota until its fan-out notices the loss, and these attempts take longer than that.
 */
const OVER_QUOTA_ATTEMPTS = 15;
/**
 * A stream that has never worked gives up after being rejected for this long. With thousands of streams, its
 * throttled attempts may take minutes. Their load would delay the heartbeats of working streams, and it would
 * then displace one of those.
 */
const NEW_STREAM_REFUSED_MS = 10_000;
/**
 * The number of failed attempts after which `interrupted` is called. They take 2 s if no fan-out runs, and 10
 * s if it hangs.
 */
const INTERRUPTED_ATTEMPTS = 7;
/** After this many consumed deliveries, an acknowledgement is sent without waiting for the next heartbeat. */
const DELIVERIES_PER_ACK = 32;

/**
 * A watch stream that survives the loss of messages, fan-outs and the connection to the broker. It is
 * reopened and continues after the last event.
 */
export class WatchConnection {
  readonly #subscriber = new WatchSubscriber();
  #subscription: Inbox;
  readonly #statusSubscription: Subscription;
  #timer: Timer | undefined;
  #isSendPosted = false;
  /** For each kind of request, whether one is queued in its throttle. */
  readonly #isThrottled = { open: false, heartbeat: false };
  #isReopening = false;
  #isLoggingIn = false;
  /** The number of token renewals since the stream last worked. */
  #renewals = 0;
  /** True if the stream will be reopened once the consumer has freed space in the window. */
  #waitsForWindow = false;
  /** True if a fan-out may still count these watchers against the quota, as part of an earlier stream. */
  #mayCountAgainstQuota = false;
  #hasWorked = false;
  #firstRefusedAt: number | undefined;
  /**
   * True if the current stream has received a message on the subscription. Responses to heartbeats arrive on
   * another subject.
   */
  #hasDelivery = false;
  /**
   * The connection's count of refused subscriptions when this subscription was created, or last received a
   * message.
   */
  #refusedSubscriptionsBefore = 0;
  #missedHeartbeats = 0;
  #reopenAttempts = 0;
  /** True if the next request to open the stream goes to any fan-out, because the near one has failed. */
  #skipsNearFanout = false;
  /** The deliveries that aren't consumed yet, also of earlier streams. */
  readonly #unconsumed = new Deque<{ readonly delivery: number; readonly bytes: number }>();
  #unconsumedBytes = 0;
  /** Bytes consumed since the last message to the fan-out. */
  #consumedBytes = 0;
  #consumedDeliveries = 0;
  #nextHeaders: Headers | undefined;
  #closed = false;

  constructor(
    private readonly options: WatchConnectionOptions,
    private readonly dependencies: WatchConnectionDependencies,
  ) {
    const { transport } = dependencies;
    this.#subscription = this.#subscribe();
    // The next login may be that of another user, to whom the broker would deny this subscription. So it
    // lasts for one connection.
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

  /** True while it looks for a fan-out. */
  get isUnserved(): boolean {
    return this.#reopenAttempts > 0 && !this.#waitsForWindow;
  }

  /** True if the fan-out hasn't confirmed all commands. */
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

  /** Opens the stream. The first `create` does it too. */
  open(): void {
    if (this.#subscriber.stream === undefined) this.#open();
  }

  /**
   * Creates a watcher.
   *
   * @param spec Must not change afterwards.
   * @param next The first revision to receive. 0 means only new events.
   * @param headers Headers of the request, such as a trace context.
   * @param seen The newest state that the client has seen elsewhere.
   */
  create(spec: WatcherSpec, next: Revision, headers?: Headers, seen?: SeenRevision): WatcherNumber {
    if (headers !== undefined) this.#nextHeaders = headers;
    const watcher = this.#subscriber.create(spec, next, seen);
    if (spec.mergeWithNext === true) return watcher; // it must leave in one message with the next watcher
    if (this.#subscriber.stream === undefined) this.#open();
    else this.#sendCommandsSoon();
    return watcher;
  }

  /** Ends a watcher. The consumer gets no more items for it. */
  cancel(watcher: WatcherNumber): void {
    this.#subscriber.cancel(watcher);
    this.#sendCommandsSoon();
  }

  /** Requests a progress item for these watchers, or for all if the list is empty. It may never come. */
  progress(watchers: readonly WatcherNumber[]): void {
    this.#subscriber.progress(watchers);
    this.#sendCommandsSoon();
  }

  /** Called when the consumer is done with all items up to this delivery. */
  consumed(delivery: number): void {
    this.#release(delivery);
    const hasProgressed = this.#subscriber.consumed(delivery);
    if (this.#closed) return;
    if (this.#isReopening) {
      if (this.#waitsForWindow && this.#hasWindowSpace) this.#open();
      return;
    }
    const hasFreedQuarterWindow = this.#consumedBytes * 4 >= this.options.windowBytes;
    // The next heartbeat acknowledges it.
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
    this.#timer?.cancel();
    this.#subscription.unsubscribe();
    this.#statusSubscription.unsubscribe();
    this.#closeStream();
  }

  #subscribe(): Inbox {
    const subject = this.options.deliverSubject;
    this.#refusedSubscriptionsBefore = this.#refusedSubscriptions;
    const subscription = this.dependencies.transport.subscribe(subject, (message) => {
      this.#hasDelivery = true;
      this.#refusedSubscriptionsBefore = this.#refusedSubscriptions;
      this.#receive(message);
    });
    return { subject, unsubscribe: () => subscription.unsubscribe() };
  }

  get #refusedSubscriptions(): number {
    return this.dependencies.requests?.refusedSubscriptions ?? 0;
  }

  /**
   * Reopens the stream after a gap in its deliveries, or fails if the broker refused its subscription. The
   * broker doesn't say which subscription it refused, so this one is assumed if the stream has received no
   * delivery.
   */
  #recoverFromGap(): void {
    if (this.#hasDelivery || this.#refusedSubscriptions === this.#refusedSubscriptionsBefore)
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

  #release(delivery: number): void {
    for (let next = this.#unconsumed.peek(); next !== undefined; next = this.#unconsumed.peek()) {
      if (next.delivery > delivery) return;
      this.#unconsumed.shift();
      this.#unconsumedBytes -= next.bytes;
      this.#consumedBytes += next.bytes;
      this.#consumedDeliveries += 1;
    }
  }

  /**
   * Calls `send` when the throttle allows it. At most one request of each kind is queued, and it is built
   * only when it is sent.
   */
  #throttle(kind: keyof WatchThrottles, send: () => void): void {
    const throttle = this.dependencies.pace?.[kind];
    if (throttle === undefined) return send();
    if (this.#isThrottled[kind]) return;
    this.#isThrottled[kind] = true;
    throttle.whenFree(() => {
      this.#isThrottled[kind] = false;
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
    // Each stream starts with an empty window. Without this check, a consumer that never reads would take
    // another window of memory after every lost connection.
    this.#waitsForWindow = !this.#hasWindowSpace;
    if (this.#waitsForWindow) return;
    this.#isReopening = false;
    const { transport, requests = transport, newStreamId, pace, outage } = this.dependencies;
    const { deliverSubject: deliver, windowBytes, share, named } = this.options;
    const stream = newStreamId();
    const commands = this.#subscriber.begin(stream);
    const open = encodeWatchOpen({ stream, deliver, windowBytes, commands, parts: true, share });
    this.#missedHeartbeats = 0;
    this.#hasDelivery = false;
    this.#timer?.cancel();
    const session = this.#session;
    this.#nextHeaders = { ...this.#nextHeaders, ...named, ...TAKES_PARTS };
    const releaseSlot = pace?.open.take();
    requests.request(this.#takeOpenSubject(), open, this.#requestOptions(session), (result) => {
      releaseSlot?.();
      if (this.#closed || this.#isReopening || stream !== this.#subscriber.stream) return;
      const why = this.dependencies.requests?.whyWatchesFail;
      if (why !== undefined)
        return this.#fail(
          callError("FAILED_PRECONDITION", { message: `Cannot watch, because ${why}` }, "definite"),
        );
      if (this.#handleRejection(result, session)) return;
      this.#mayCountAgainstQuota ||= result.kind === "no-answer";
      const source = parseSourceId(result);
      if (source === undefined || !this.#subscriber.bind(source, stream)) {
        if (this.#subscriber.source === undefined) {
          outage?.failed(describeOpenFailure(result));
          return this.#reopen();
        }
        // The response was lost, but a delivery has shown which fan-out serves the stream. It needs
        // heartbeats, or it would close the stream after a while.
        return this.#sendHeartbeat();
      }
      if (commands.length > 0) this.#scheduleHeartbeat();
      else this.#sendHeartbeat(); // without watchers, no delivery comes by itself
      if (this.#subscriber.hasUnsentCommands) this.#sendCommandsSoon();
    });
  }

  /** Alternates between the near fan-out and any one, until a stream works. */
  #takeOpenSubject(): string {
    const { openSubject, nearOpenSubject } = this.options;
    const asksNear = nearOpenSubject !== undefined && !this.#skipsNearFanout;
    this.#skipsNearFanout = asksNear;
    return asksNear ? nearOpenSubject : openSubject;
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
    // A watch that has worked before keeps retrying until the operator has corrected the JetStream stream
    // that intercepts its requests.
    if (this.#hasWorked && findInterceptingStream(result) !== undefined) return false;
    const error = callError(failure.code, failure, "definite");
    const isPermanent = result.kind === "answer" && !isTemporary(error) && this.#isLastAttempt(error);
    if (!(error instanceof AccessError) && !isPermanent) return false;
    if (login !== undefined && this.#renewals < (login.renewalsMax ?? 1) && needsLogin(error)) {
      this.#renewals += 1;
      this.#closeStream();
      this.#logIn(login, session);
    } else this.#fail(error);
    return true;
  }

  /**
   * Returns whether to give up after a rejection. It is normally retried, because another fan-out may have
   * memory for the watchers. Only the user's quota is the same everywhere.
   */
  #isLastAttempt(refusal: QuorateError): boolean {
    const now = this.dependencies.clock.now();
    this.#firstRefusedAt ??= now;
    if (!this.#hasWorked && now - this.#firstRefusedAt >= NEW_STREAM_REFUSED_MS) return true;
    return (
      (refusal instanceof QuotaError && !this.#mayCountAgainstQuota) ||
      this.#reopenAttempts >= OVER_QUOTA_ATTEMPTS
    );
  }

  /** Opens the stream after a login. */
  #logIn(login: RequestLogin, outdated: LoginSession): void {
    this.#isLoggingIn = true;
    this.#isReopening = true; // nothing may be sent on the last stream
    this.#timer?.cancel();
    const afterLogin = (error?: QuorateError): void => {
      this.#isLoggingIn = false;
      this.#isReopening = false;
      if (error === undefined) this.#open();
      else if (isTemporary(error)) {
        this.dependencies.outage?.failed(error);
        this.#reopen();
      } else if (!this.#closed) this.#fail(error);
    };
    login.renew(outdated).then(() => afterLogin(), afterLogin);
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
    const delay = this.#reopenAttempts === 0 ? 0 : backOffMs(BACK_OFF, this.#reopenAttempts);
    this.#reopenAttempts += 1;
    if (this.#reopenAttempts === 1) this.dependencies.lost?.();
    if (this.#reopenAttempts === INTERRUPTED_ATTEMPTS) this.dependencies.interrupted?.();
    this.#timer?.cancel();
    this.#timer = this.dependencies.clock.setTimer(delay, () => this.#open());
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

  /** Sends commands at the end of this turn, so that many share a message. */
  #sendCommandsSoon(): void {
    if (this.#isSendPosted || this.#closed) return;
    this.#isSendPosted = true;
    this.dependencies.scheduler.post(() => {
      this.#isSendPosted = false;
      if (this.#subscriber.source !== undefined && this.#subscriber.hasUnsentCommands) this.#sendHeartbeat();
    });
  }

  #scheduleHeartbeat(): void {
    const { clock } = this.dependencies;
    const { heartbeatMs, heartbeatGridMs: gridMs = 1 } = this.options;
    const now = Math.round(clock.now());
    const dueAt = Math.round((now + heartbeatMs) / gridMs) * gridMs;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(dueAt - now, () => this.#sendHeartbeat());
  }

  #sendHeartbeat(): void {
    this.#throttle("heartbeat", () => this.#sendHeartbeatNow());
  }

  /** Sends all unconfirmed commands and requests the stream's position. */
  #sendHeartbeatNow(): void {
    const { stream, source } = this.#subscriber;
    if (this.#closed || this.#isReopening || source === undefined) return;
    const { controlSubject } = this.options;
    this.#scheduleHeartbeat();
    const control = this.#buildControlMessage(false);
    const { transport, pace } = this.dependencies;
    const session = this.#session;
    const releaseSlot = pace?.heartbeat.take();
    requestPayload(transport, controlSubject(source), control, this.#requestOptions(session), (result) => {
      releaseSlot?.();
      if (this.#closed || this.#isReopening || stream !== this.#subscriber.stream) return;
      if (this.#handleRejection(result, session)) return;
      if (result.kind === "answer") return this.#receive(result);
      // disconnected: it continues with the next heartbeat or connection.
      if (result.kind === "not-sent") return;
      this.#missedHeartbeats += 1;
      if (result.kind === "no-responders") this.#reopen();
      else if (this.#missedHeartbeats === 2) this.#reopenIfUnresponsive();
    });
  }

  /**
   * Reopens the stream if the fan-out is still unresponsive after pending data has arrived. On a slow link,
   * responses queue behind a large event, and each new stream would resend that event.
   */
  #reopenIfUnresponsive(): void {
    const { drained } = this.dependencies;
    if (drained === undefined) return this.#reopen();
    const decide = (): void => {
      if (!this.#closed && this.#missedHeartbeats >= 2) this.#reopen();
    };
    drained().then(decide, decide);
  }

  #requestOptions({ token }: LoginSession): RequestOptions {
    const timeoutMs = this.options.answerMs;
    const headers = this.#nextHeaders;
    this.#nextHeaders = undefined;
    if (token !== undefined) return { timeoutMs, headers: { ...headers, Authorization: token } };
    return { timeoutMs, headers };
  }

  #buildControlMessage(close: boolean): Parcel {
    this.#consumedBytes = 0;
    this.#consumedDeliveries = 0;
    const stream = this.#subscriber.stream!;
    return WATCH_CONTROLS.pack({ stream, ...this.#subscriber.control(), close });
  }

  #receive(inbound: Inbound): void {
    if (this.#closed || this.#isReopening) return;
    const message = WATCH_DELIVERIES.unpack(inbound) ?? decodeDelivery(inbound);
    if (message === undefined) return; // it counts as lost, and the next delivery shows the gap
    if (message.kind === "unknown") {
      if (this.#subscriber.bind(message.source, message.stream)) this.#reopen();
      return;
    }
    const isCurrentStream = this.#subscriber.bind(message.source, message.delivery.stream);
    if (isCurrentStream && this.dependencies.accepts?.(message.origin, message.delivery.revision) === false)
      return;
    const received = this.#subscriber.receive(message.source, message.delivery);
    if (received.kind === "ignored") return;
    if (received.kind === "broken") return this.#recoverFromGap();
    this.#missedHeartbeats = 0;
    this.#reopenAttempts = 0;
    this.#hasWorked = true;
    this.dependencies.outage?.succeeded();
    this.#mayCountAgainstQuota ||= !this.#subscriber.hasUnsentCommands;
    this.#skipsNearFanout = false;
    this.#renewals = 0;
    this.dependencies.login?.noteAccepted?.();
    const { items, delivery } = received;
    if (message.delivery.items.length > 0) {
      const bytes = message.delivery.items.reduce((sum, item) => sum + itemSize(item), 0);
      this.#unconsumed.push({ delivery, bytes });
      this.#unconsumedBytes += bytes;
    }
    this.dependencies.consumer(items, delivery, message.origin, message.traces);
  }
}

function decodeDelivery({ payload, isLasting }: Inbound): WatchDeliveryMessage | undefined {
  // The consumer gets views into these bytes, so they must stay valid and must not be a `Buffer`.
  const { buffer, byteOffset, length } = payload;
  const bytes = isLasting === true ? new Uint8Array(buffer, byteOffset, length) : new Uint8Array(payload);
  return tryDecode(decodeWatchDelivery, bytes);
}

function describeOpenFailure(result: RequestResult): string {
  if (result.kind === "no-responders") return "no watch-fanout of this cluster answers on the broker";
  const opened = toAttemptResult(result);
  return opened.kind === "failed" ? opened.message : "the answer of the watch-fanout can't be read";
}

function parseSourceId(result: RequestResult): SourceId | undefined {
  const opened = toAttemptResult(result);
  return opened.kind === "ok" ? tryDecode(decodeWatchOpened, opened.payload) : undefined;
}
