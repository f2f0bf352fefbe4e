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
  weightOf,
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
import { ANONYMOUS, type LoginSession, type RequestLogin } from "./login-session";
import type { OutageWarning } from "./outage-warning";
import { QuotaError } from "./quota-error";
import { isTemporary } from "./repeat";
import { answeringStreamOf, attemptResultOf, SUBSCRIPTION_REFUSED, type Requests } from "./transport-failure";

export interface WatchConnectionOptions {
  /** Set by a gateway: the client that the stream is for, and its connection. */
  readonly share?: readonly [string, string];
  /** The header with the name of an application. */
  readonly named?: Headers | undefined;
  /** The subject for a request to open a stream. Any fan-out may answer. */
  readonly openSubject: string;
  /** The subject of a fan-out that is nearer than the others. It is asked first. */
  readonly nearOpenSubject?: string | undefined;
  /** Returns the subject of the fan-out that serves the stream. */
  readonly controlSubject: (source: SourceId) => string;
  /** The subject for deliveries. No other stream may use it. It may be another after a reconnect. */
  readonly deliverSubject: string;
  /** Bytes of events that may be in flight or not consumed yet. */
  readonly windowBytes: number;
  /** The interval of heartbeats to the fan-out, in milliseconds. */
  readonly heartbeatMs: number;
  /** Heartbeats are sent when the clock shows a multiple of this, together with those of other streams. Default: 1. */
  readonly heartbeatGridMs?: number;
  /** The timeout of a heartbeat in milliseconds. After two missing responses another fan-out is used. */
  readonly answerMs: number;
}

export interface WatchConnectionDependencies {
  readonly transport: Transport;
  /** Sends the requests to open a stream, and ends those that the broker denies. Default: `transport`. */
  readonly requests?: Requests | undefined;
  /** Settles when all that the broker has sent so far has arrived. Default: the link to the broker is fast. */
  readonly drained?: (() => Promise<void>) | undefined;
  /** Hears why a stream could not be opened. */
  readonly outage?: Pick<OutageWarning, "failed" | "succeeded"> | undefined;
  /** Sees each delivery first, with the revision of its fan-out. If it returns false, the delivery is dropped. */
  readonly accepts?: (origin: WatchOrigin, revision: Revision) => boolean;
  /** Shared by all streams of a client. Default: requests are sent at once. */
  readonly pace?: WatchThrottles | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns a random id, never the same twice. */
  readonly newStreamId: () => StreamId;
  /**
   * Gets all items once and in order. It must call `consumed(delivery)` at once or later. Until then the items count against
   * the window.
   */
  readonly consumer: (
    items: readonly WatchItem[],
    delivery: number,
    origin: WatchOrigin,
    traces?: RevisionTraces,
  ) => void;
  /** Gives the requests their token. Default: none needed. */
  readonly login?: RequestLogin | undefined;
  /** Called once if the cluster refuses the user, after which the connection is closed. Default: it is tried again for ever. */
  readonly refused?: (error: QuorateError) => void;
  /** Called when the stream has lost its fan-out or finds none, once until it works again. */
  readonly lost?: (() => void) | undefined;
  /** Called after that, if several attempts to find one have failed. */
  readonly interrupted?: (() => void) | undefined;
}

type Inbound = Pick<InboundMessage, "payload" | "isLasting" | "parcel">;

const BACK_OFF = { firstMs: 50, maxMs: 1000 };
/** The watchers of a lost stream count against the quota until its fan-out notices the loss. So many attempts take longer than that. */
const OVER_QUOTA_ATTEMPTS = 15;
/**
 * A new stream gives up once it has been refused for this long. Among thousands, its attempts wait their turn and may take minutes. Their
 * load would delay the heartbeats of working streams, and it would take the place of one of those.
 */
const NEW_STREAM_REFUSED_MS = 10_000;
/** They take 2 s if no fan-out runs, and 10 s if it hangs. */
const INTERRUPTED_ATTEMPTS = 7;
const ACK_DELIVERIES = 32;

/**
 * A watch stream that survives the loss of messages, fan-outs and the connection to the broker. It is reopened and continues
 * after the last event.
 */
export class WatchConnection {
  readonly #subscriber = new WatchSubscriber();
  #subscription: Inbox;
  readonly #status: Subscription;
  #timer: Timer | undefined;
  #isSendPosted = false;
  /** The kinds of requests that wait in their line. */
  readonly #isWaiting = { open: false, heartbeat: false };
  #isReopening = false;
  #isLoggingIn = false;
  /** The new logins since the stream last worked. */
  #renewals = 0;
  /** True if the stream will be reopened when the consumer has made room. */
  #reopensWithRoom = false;
  /** True if a fan-out may hold all watchers in an earlier stream. */
  #mayBeCounted = false;
  #hasWorked = false;
  #firstRefusedAt: number | undefined;
  /** True if the present stream has had a message on the subscription. Heartbeats are answered elsewhere. */
  #hasDelivery = false;
  /** The count of refused subscriptions when this one was made, or last had a message. */
  #refusalsBefore = 0;
  #missed = 0;
  #attempts = 0;
  /** True after the near fan-out has not served the stream, until another one has been asked. */
  #asksOthers = false;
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
    // The next login may be that of another user, to whom the broker would deny this subscription. So it lasts for one connection.
    const mayMove = transport.inboxPrefix !== undefined;
    if (mayMove && transport.status !== "connected") this.#subscription.unsubscribe();
    this.#status = transport.onStatus((status) => {
      const { subject } = this.#subscription;
      if (mayMove) {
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
    return this.#attempts > 0 && !this.#reopensWithRoom;
  }

  /** True if the fan-out hasn't confirmed all commands. */
  get hasUnsentCommands(): boolean {
    return this.#subscriber.hasUnsentCommands;
  }

  /** True if the fan-out still has past events to send to this watcher. */
  isBehind(watcher: WatcherNumber): boolean {
    return this.#subscriber.isBehind(watcher);
  }

  /** Leaves a fan-out that answers but is of no use. The stream goes on at the one that is chosen next. */
  move(): void {
    if (this.#closed || this.#isReopening) return;
    this.#isReopening = true;
    this.#asksOthers = true;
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
      if (this.#reopensWithRoom && this.#hasRoom) this.#open();
      return;
    }
    const isMuch = this.#consumedBytes * 4 >= this.options.windowBytes;
    if (!hasProgressed || (!isMuch && this.#consumedDeliveries < ACK_DELIVERIES)) return; // the next heartbeat acknowledges it
    const { source } = this.#subscriber;
    if (source === undefined) return;
    publishPayload(this.dependencies.transport, this.options.controlSubject(source), this.#control(false));
  }

  /** Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#timer?.cancel();
    this.#subscription.unsubscribe();
    this.#status.unsubscribe();
    this.#closeStream();
  }

  #subscribe(): Inbox {
    const subject = this.options.deliverSubject;
    this.#refusalsBefore = this.#refusals;
    const subscription = this.dependencies.transport.subscribe(subject, (message) => {
      this.#hasDelivery = true;
      this.#refusalsBefore = this.#refusals;
      this.#receive(message);
    });
    return { subject, unsubscribe: () => subscription.unsubscribe() };
  }

  get #refusals(): number {
    return this.dependencies.requests?.refusedSubscriptions ?? 0;
  }

  /** The broker doesn't say which subscription it has refused. It is this one if its stream has missed all deliveries. */
  #recoverFromGap(): void {
    if (this.#hasDelivery || this.#refusals === this.#refusalsBefore) return this.#reopen();
    this.#fail(
      callError(
        "RESOURCE_EXHAUSTED",
        { message: `Cannot watch, because ${SUBSCRIPTION_REFUSED}` },
        "definite",
      ),
    );
  }

  get #hasRoom(): boolean {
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

  /** Calls `send` when it is the turn of this stream. One request of each kind waits at most, and it is made when it leaves. */
  #inTurn(kind: keyof WatchThrottles, send: () => void): void {
    const line = this.dependencies.pace?.[kind];
    if (line === undefined) return send();
    if (this.#isWaiting[kind]) return;
    this.#isWaiting[kind] = true;
    line.whenFree(() => {
      this.#isWaiting[kind] = false;
      send();
    });
  }

  #open(): void {
    this.#inTurn("open", () => this.#openNow());
  }

  #openNow(): void {
    if (this.#closed || this.#isLoggingIn) return;
    const { login } = this.dependencies;
    if (login?.isReady === false) return this.#logIn(login, login.session);
    // Each stream starts with an empty window. Without this check, a consumer that never reads would take another window of
    // memory after every lost connection.
    this.#reopensWithRoom = !this.#hasRoom;
    if (this.#reopensWithRoom) return;
    this.#isReopening = false;
    const { transport, requests = transport, newStreamId, pace, outage } = this.dependencies;
    const { deliverSubject: deliver, windowBytes, share, named } = this.options;
    const stream = newStreamId();
    const commands = this.#subscriber.begin(stream);
    const open = encodeWatchOpen({ stream, deliver, windowBytes, commands, parts: true, share });
    this.#missed = 0;
    this.#hasDelivery = false;
    this.#timer?.cancel();
    const session = this.#session;
    this.#nextHeaders = { ...this.#nextHeaders, ...named, ...TAKES_PARTS };
    const answered = pace?.open.take();
    requests.request(this.#takeOpenSubject(), open, this.#requestOptions(session), (result) => {
      answered?.();
      if (this.#closed || this.#isReopening || stream !== this.#subscriber.stream) return;
      const why = this.dependencies.requests?.whyWatchesFail;
      if (why !== undefined)
        return this.#fail(
          callError("FAILED_PRECONDITION", { message: `Cannot watch, because ${why}` }, "definite"),
        );
      if (this.#isRefused(result, session)) return;
      this.#mayBeCounted ||= result.kind === "no-answer";
      const source = sourceOf(result);
      if (source === undefined || !this.#subscriber.bind(source, stream)) {
        if (this.#subscriber.source === undefined) {
          outage?.failed(whyNotOpened(result));
          return this.#reopen();
        }
        // The response was lost, but a delivery has shown which fan-out serves the stream. It needs heartbeats, or it would
        // close the stream after a while.
        return this.#sendHeartbeat();
      }
      if (commands.length > 0) this.#planHeartbeat();
      else this.#sendHeartbeat(); // without watchers, no delivery comes by itself
      if (this.#subscriber.hasUnsentCommands) this.#sendCommandsSoon();
    });
  }

  /** Alternates between the near fan-out and any one, until a stream works. */
  #takeOpenSubject(): string {
    const { openSubject, nearOpenSubject } = this.options;
    const asksNear = nearOpenSubject !== undefined && !this.#asksOthers;
    this.#asksOthers = asksNear;
    return asksNear ? nearOpenSubject : openSubject;
  }

  get #session(): LoginSession {
    return this.dependencies.login?.session ?? ANONYMOUS;
  }

  /** Returns whether the user was refused. Then a new login follows if it may help, or else the end. */
  #isRefused(result: RequestResult, session: LoginSession): boolean {
    const { login, refused } = this.dependencies;
    const failure = attemptResultOf(result);
    if (refused === undefined || failure.kind === "ok") return false;
    // A watch that has worked waits until the operator has corrected the stream.
    if (this.#hasWorked && answeringStreamOf(result) !== undefined) return false;
    const error = callError(failure.code, failure, "definite");
    const isLasting = result.kind === "answer" && !isTemporary(error) && this.#isLastAttempt(error);
    if (!(error instanceof AccessError) && !isLasting) return false;
    if (login !== undefined && this.#renewals < (login.renewalsMax ?? 1) && needsLogin(error)) {
      this.#renewals += 1;
      this.#closeStream();
      this.#logIn(login, session);
    } else this.#fail(error);
    return true;
  }

  /** A refusal is tried again, because another fan-out may have memory for the watchers. Only the user's quota is the same everywhere. */
  #isLastAttempt(refusal: QuorateError): boolean {
    const now = this.dependencies.clock.now();
    this.#firstRefusedAt ??= now;
    if (!this.#hasWorked && now - this.#firstRefusedAt >= NEW_STREAM_REFUSED_MS) return true;
    return (refusal instanceof QuotaError && !this.#mayBeCounted) || this.#attempts >= OVER_QUOTA_ATTEMPTS;
  }

  /** Opens the stream after a login. */
  #logIn(login: RequestLogin, outdated: LoginSession): void {
    this.#isLoggingIn = true;
    this.#isReopening = true; // nothing may be sent on the last stream
    this.#timer?.cancel();
    const next = (error?: QuorateError): void => {
      this.#isLoggingIn = false;
      this.#isReopening = false;
      if (error === undefined) this.#open();
      else if (isTemporary(error)) {
        this.dependencies.outage?.failed(error);
        this.#reopen();
      } else if (!this.#closed) this.#fail(error);
    };
    login.renew(outdated).then(() => next(), next);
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
    const delay = this.#attempts === 0 ? 0 : backOffMs(BACK_OFF, this.#attempts);
    this.#attempts += 1;
    if (this.#attempts === 1) this.dependencies.lost?.();
    if (this.#attempts === INTERRUPTED_ATTEMPTS) this.dependencies.interrupted?.();
    this.#timer?.cancel();
    this.#timer = this.dependencies.clock.setTimer(delay, () => this.#open());
  }

  /** Tells the fan-out that the stream has ended. */
  #closeStream(): void {
    const { source } = this.#subscriber;
    if (source === undefined) return;
    publishPayload(this.dependencies.transport, this.options.controlSubject(source), this.#control(true));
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

  #planHeartbeat(): void {
    const { clock } = this.dependencies;
    const { heartbeatMs, heartbeatGridMs: gridMs = 1 } = this.options;
    const now = Math.round(clock.now());
    const at = Math.round((now + heartbeatMs) / gridMs) * gridMs;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(at - now, () => this.#sendHeartbeat());
  }

  #sendHeartbeat(): void {
    this.#inTurn("heartbeat", () => this.#sendHeartbeatNow());
  }

  /** Sends all unconfirmed commands and requests the stream's position. */
  #sendHeartbeatNow(): void {
    const { stream, source } = this.#subscriber;
    if (this.#closed || this.#isReopening || source === undefined) return;
    const { controlSubject } = this.options;
    this.#planHeartbeat();
    const control = this.#control(false);
    const { transport, pace } = this.dependencies;
    const session = this.#session;
    const answered = pace?.heartbeat.take();
    requestPayload(transport, controlSubject(source), control, this.#requestOptions(session), (result) => {
      answered?.();
      if (this.#closed || this.#isReopening || stream !== this.#subscriber.stream) return;
      if (this.#isRefused(result, session)) return;
      if (result.kind === "answer") return this.#receive(result);
      if (result.kind === "not-sent") return; // disconnected: it continues with the next heartbeat or connection
      this.#missed += 1;
      if (result.kind === "no-responders") this.#reopen();
      else if (this.#missed === 2) this.#reopenIfSilent();
    });
  }

  /** On a slow link, answers wait behind a large event. A new stream would send that event again, for ever. */
  #reopenIfSilent(): void {
    const { drained } = this.dependencies;
    if (drained === undefined) return this.#reopen();
    const decide = (): void => {
      if (!this.#closed && this.#missed >= 2) this.#reopen();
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

  #control(close: boolean): Parcel {
    this.#consumedBytes = 0;
    this.#consumedDeliveries = 0;
    const stream = this.#subscriber.stream!;
    return WATCH_CONTROLS.pack({ stream, ...this.#subscriber.control(), close });
  }

  #receive(inbound: Inbound): void {
    if (this.#closed || this.#isReopening) return;
    const message = WATCH_DELIVERIES.valueIn(inbound) ?? decodedDelivery(inbound);
    if (message === undefined) return; // it counts as lost, and the next delivery shows the gap
    if (message.kind === "unknown") {
      if (this.#subscriber.bind(message.source, message.stream)) this.#reopen();
      return;
    }
    const isOwn = this.#subscriber.bind(message.source, message.delivery.stream);
    if (isOwn && this.dependencies.accepts?.(message.origin, message.delivery.revision) === false) return;
    const received = this.#subscriber.receive(message.source, message.delivery);
    if (received.kind === "ignored") return;
    if (received.kind === "broken") return this.#recoverFromGap();
    this.#missed = 0;
    this.#attempts = 0;
    this.#hasWorked = true;
    this.dependencies.outage?.succeeded();
    this.#mayBeCounted ||= !this.#subscriber.hasUnsentCommands;
    this.#asksOthers = false;
    this.#renewals = 0;
    this.dependencies.login?.noteAccepted?.();
    const { items, delivery } = received;
    if (message.delivery.items.length > 0) {
      const bytes = message.delivery.items.reduce((sum, item) => sum + weightOf(item), 0);
      this.#unconsumed.push({ delivery, bytes });
      this.#unconsumedBytes += bytes;
    }
    this.dependencies.consumer(items, delivery, message.origin, message.traces);
  }
}

function decodedDelivery({ payload, isLasting }: Inbound): WatchDeliveryMessage | undefined {
  // The consumer gets views into it, which must last and be no `Buffer`.
  const { buffer, byteOffset, length } = payload;
  const bytes = isLasting === true ? new Uint8Array(buffer, byteOffset, length) : new Uint8Array(payload);
  return tryDecode(decodeWatchDelivery, bytes);
}

function whyNotOpened(result: RequestResult): string {
  if (result.kind === "no-responders") return "no watch-fanout of this cluster answers on the broker";
  const opened = attemptResultOf(result);
  return opened.kind === "failed" ? opened.message : "the answer of the watch-fanout can't be read";
}

function sourceOf(result: RequestResult): SourceId | undefined {
  const opened = attemptResultOf(result);
  return opened.kind === "ok" ? tryDecode(decodeWatchOpened, opened.payload) : undefined;
}
