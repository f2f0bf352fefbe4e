import {
  copyBytes,
  type Clock,
  type Scheduler,
  DeadlineTimer,
  type Instant,
  type Parcel,
} from "@quorate/base";
import type { BrokerLink, LinkMessage } from "../broker-link";
import { MessageTooLargeError } from "../errors";
import type { Headers, InboundMessage, RequestOptions, RequestResult } from "../transport";
import {
  ACCEPT_HEADER,
  decodeFragment,
  encodeFragment,
  FRAGMENT_HEADER,
  type Fragmenter,
  type FragmentPart,
} from "./fragment";
import { fetchDeferredResponse, deferredResponseSize } from "./deferred-response";
import { withoutFragmentHeader, type Reassembler } from "./reassembler";

/**
 * A request's timeout may be reported up to this much late, so that requests with nearby deadlines share one
 * timer.
 */
const TIMEOUT_SLACK_MS = 10;
const NO_PARTS: readonly FragmentPart[] = [];

export interface RequestMuxOptions {
  /** The maximum number of unanswered requests. Further ones end as "not-sent". */
  readonly requestsMax: number;
  readonly messageBytesMax: number;
}

export interface RequestMuxDependencies {
  readonly link: BrokerLink;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly fragmenter: Fragmenter;
  readonly reassembler: Reassembler;
}

type NoResponseReason = Extract<RequestResult, { readonly kind: "no-answer" }>["why"];

interface PendingRequest {
  /** The end of the request's reply subject, which is `<inbox>.<token>`. */
  readonly token: string;
  readonly subject: string;
  readonly callback: (result: RequestResult) => void;
  /**
   * The parts of a fragmented request after the first part. They are sent to each receiver that accepts the
   * first part.
   */
  readonly remainingParts: readonly FragmentPart[];
  deadline: Instant;
}

/**
 * Matches responses to requests. Each request has its own reply subject, and one wildcard subscription
 * receives them all. A subscription, promise or timer per request would cost more than the rest of the round
 * trip.
 */
export class RequestMux {
  readonly #pendingRequests = new Map<string, PendingRequest>();
  readonly #timeoutTimer: DeadlineTimer;
  #requestCount = 0;

  constructor(
    private readonly options: RequestMuxOptions,
    private readonly dependencies: RequestMuxDependencies,
  ) {
    this.#timeoutTimer = new DeadlineTimer(dependencies.clock, () => this.#failExpired());
  }

  /**
   * Sends a request, and calls `callback` with the result. `callback` never runs before this method returns.
   *
   * @throws {MessageTooLargeError}
   */
  request(
    subject: string,
    payload: Uint8Array,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const { link, fragmenter, scheduler } = this.dependencies;
    const { messageBytesMax } = this.options;
    const isUnfragmented =
      !fragmenter.mustSplit(payload) || link.canSendUnfragmented?.(subject, payload.length) === true;
    if (payload.length > messageBytesMax) throw new MessageTooLargeError(payload.length, messageBytesMax);
    if (!link.connected || this.#pendingRequests.size >= this.options.requestsMax) {
      scheduler.post(() => callback({ kind: "not-sent" }));
      return;
    }
    // The payload is copied, because all parts but the first are sent later, and the caller may reuse its
    // buffer.
    const parts = isUnfragmented ? NO_PARTS : fragmenter.split(copyBytes(payload), true);
    const token = this.#nextReplyToken;
    this.#expectResponse(token, subject, options, callback, isUnfragmented ? parts : parts.slice(1));
    const firstPart = parts[0];
    const wasSent = link.send(
      subject,
      firstPart?.payload ?? payload,
      `${link.inbox}.${token}`,
      firstPart === undefined
        ? options.headers
        : { ...options.headers, [FRAGMENT_HEADER]: encodeFragment(firstPart.fragment) },
      options.lasting,
    );
    if (!wasSent && this.#pendingRequests.delete(token)) scheduler.post(() => callback({ kind: "not-sent" }));
  }

  /** Sends a request as an unencoded object to a receiver in this process. See `Transport.requestParcel`. */
  requestParcel(
    subject: string,
    parcel: Parcel,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): boolean {
    const { link } = this.dependencies;
    if (this.#pendingRequests.size >= this.options.requestsMax) return false;
    const token = this.#nextReplyToken;
    if (link.sendParcel?.(subject, parcel, `${link.inbox}.${token}`, options.headers) !== true) return false;
    this.#expectResponse(token, subject, options, callback, NO_PARTS);
    return true;
  }

  get #nextReplyToken(): string {
    return `r.${this.#requestCount.toString(36)}`;
  }

  #expectResponse(
    token: string,
    subject: string,
    { timeoutMs }: RequestOptions,
    callback: PendingRequest["callback"],
    remainingParts: PendingRequest["remainingParts"],
  ): void {
    this.#requestCount += 1;
    const deadline = this.dependencies.clock.now() + timeoutMs;
    this.#pendingRequests.set(token, { token, subject, callback, remainingParts, deadline });
    this.#timeoutTimer.fireBy(deadline, TIMEOUT_SLACK_MS);
  }

  /**
   * Handles a response that arrives on `<inbox>.<token>`. Ignores the response if no pending request has this
   * token.
   */
  receive(token: string, message: LinkMessage): void {
    const request = this.#pendingRequests.get(token);
    if (request === undefined) return;
    const headers = message.headers;
    if (headers === undefined && message.payload.length > 0)
      return this.#finishWithResponse(request, message, undefined);
    if (message.payload.length === 0 && message.noResponders)
      return this.#finish(request, { kind: "no-responders" });
    // An accept header asks for the remaining parts of a fragmented request. The exception is an echo request
    // (`ECHO_HEADERS`), which only tests the connection. It has no remaining parts, and the accept message is
    // its response.
    if (headers?.[ACCEPT_HEADER] !== undefined && request.remainingParts.length > 0)
      return this.#sendRemainingParts(request, headers[ACCEPT_HEADER], message.reply);
    const fragmentHeader = headers?.[FRAGMENT_HEADER];
    if (fragmentHeader === undefined) return this.#finishWithResponse(request, message, headers);
    const deferredBytes = deferredResponseSize(headers);
    if (deferredBytes !== undefined) return this.#fetchDeferred(request, deferredBytes, message);
    const fragment = decodeFragment(fragmentHeader);
    if (fragment === undefined) return;
    const reassembled = this.dependencies.reassembler.add(token, fragment, message);
    if (reassembled !== undefined) this.#finishWithResponse(request, reassembled, reassembled.headers);
  }

  /** Fails all pending requests. New requests that the callbacks start meanwhile are not affected. */
  failAll(why: NoResponseReason): void {
    for (const request of [...this.#pendingRequests.values()])
      this.#finish(request, { kind: "no-answer", why });
  }

  /**
   * Fails the pending requests to these subjects, because the route to them has broken. Some of the requests
   * may have taken another route, and may still be executed.
   */
  failRequestsTo(subjects: ReadonlySet<string>): void {
    for (const request of [...this.#pendingRequests.values()])
      if (subjects.has(request.subject)) this.#finish(request, { kind: "no-answer", why: "disconnected" });
  }

  close(): void {
    this.failAll("closed");
    this.#timeoutTimer.cancel();
  }

  /** Drops all pending requests, without calling their callbacks. */
  abandon(): void {
    this.#pendingRequests.clear();
    this.#timeoutTimer.cancel();
  }

  #finishWithResponse(
    request: PendingRequest,
    { payload, isLasting = false, parcel }: Pick<InboundMessage, "payload" | "isLasting" | "parcel">,
    headers: Headers | undefined,
  ): void {
    this.#finish(request, { kind: "answer", payload, headers, isLasting, parcel });
  }

  /**
   * Fetches a deferred response (a large response that its sender has only announced) part by part. The
   * request's timeout then no longer applies. Each part has a timeout of its own.
   */
  #fetchDeferred(request: PendingRequest, bytes: number, { reply, headers }: LinkMessage): void {
    if (reply === undefined) return;
    request.deadline = Infinity;
    const sendRequest = this.request.bind(this);
    fetchDeferredResponse({ subject: reply, bytes }, sendRequest, this.dependencies.clock, (payload) => {
      if (payload === undefined) this.#finish(request, { kind: "no-answer", why: "timeout" });
      else this.#finishWithResponse(request, { payload, isLasting: true }, withoutFragmentHeader(headers));
    });
  }

  /**
   * Sends the remaining parts of a fragmented request to a receiver that has accepted the first part. Usually
   * only one receiver does.
   */
  #sendRemainingParts(request: PendingRequest, messageId: string, partsSubject: string | undefined): void {
    if (partsSubject === undefined) return;
    for (const { fragment, payload } of request.remainingParts) {
      if (fragment.id !== messageId) return;
      this.dependencies.link.send(partsSubject, payload, undefined, {
        [FRAGMENT_HEADER]: encodeFragment(fragment),
      });
    }
  }

  #failExpired(): void {
    const now = this.dependencies.clock.now();
    for (const request of [...this.#pendingRequests.values()])
      if (request.deadline <= now) this.#finish(request, { kind: "no-answer", why: "timeout" });
    let nextDeadline = Infinity;
    for (const { deadline } of this.#pendingRequests.values())
      nextDeadline = Math.min(nextDeadline, deadline);
    this.#timeoutTimer.fireBy(nextDeadline, TIMEOUT_SLACK_MS);
  }

  #finish(request: PendingRequest, result: RequestResult): void {
    if (this.#pendingRequests.delete(request.token)) request.callback(result);
  }
}
