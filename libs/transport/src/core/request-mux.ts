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
import { withoutFragment, type Reassembler } from "./reassembler";

/** A timeout may be reported this much later, so that close deadlines share a timer. */
const DEADLINE_SPACING_MS = 10;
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
  readonly token: string;
  readonly subject: string;
  readonly callback: (result: RequestResult) => void;
  /** The other parts of a large request, for each receiver that accepts the first part. */
  readonly remainingParts: readonly FragmentPart[];
  deadline: Instant;
}

/**
 * Matches responses to requests. Each request has its own reply subject, and one wildcard subscription
 * receives them all. A subscription, promise or timer per request would cost more than the rest of the round
 * trip.
 */
export class RequestMux {
  readonly #pending = new Map<string, PendingRequest>();
  readonly #deadlines: DeadlineTimer;
  #requestCount = 0;

  constructor(
    private readonly options: RequestMuxOptions,
    private readonly dependencies: RequestMuxDependencies,
  ) {
    this.#deadlines = new DeadlineTimer(dependencies.clock, () => this.#failExpired());
  }

  /**
   * `callback` never runs before this returns.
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
    if (!link.connected || this.#pending.size >= this.options.requestsMax) {
      scheduler.post(() => callback({ kind: "not-sent" }));
      return;
    }
    // Copied, because the other parts are sent later and the caller may reuse its buffer.
    const parts = isUnfragmented ? NO_PARTS : fragmenter.split(copyBytes(payload), true);
    const token = this.#nextToken;
    this.#expectResponse(token, subject, options, callback, isUnfragmented ? parts : parts.slice(1));
    const first = parts[0];
    const sent = link.send(
      subject,
      first?.payload ?? payload,
      `${link.inbox}.${token}`,
      first === undefined
        ? options.headers
        : { ...options.headers, [FRAGMENT_HEADER]: encodeFragment(first.fragment) },
      options.lasting,
    );
    if (!sent && this.#pending.delete(token)) scheduler.post(() => callback({ kind: "not-sent" }));
  }

  /** See `Transport.requestParcel`. */
  requestParcel(
    subject: string,
    parcel: Parcel,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): boolean {
    const { link } = this.dependencies;
    if (this.#pending.size >= this.options.requestsMax) return false;
    const token = this.#nextToken;
    if (link.sendParcel?.(subject, parcel, `${link.inbox}.${token}`, options.headers) !== true) return false;
    this.#expectResponse(token, subject, options, callback, NO_PARTS);
    return true;
  }

  get #nextToken(): string {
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
    this.#pending.set(token, { token, subject, callback, remainingParts, deadline });
    this.#deadlines.fireBy(deadline, DEADLINE_SPACING_MS);
  }

  /** Handles a message to `<inbox>.<token>`. Ignores late, repeated and foreign ones. */
  receive(token: string, message: LinkMessage): void {
    const request = this.#pending.get(token);
    if (request === undefined) return;
    const headers = message.headers;
    if (headers === undefined && message.payload.length > 0)
      return this.#finishWithResponse(request, message, undefined);
    if (message.payload.length === 0 && message.noResponders)
      return this.#finish(request, { kind: "no-responders" });
    // A request without further parts is accepted only if it has `ECHO_HEADERS`.
    if (headers?.[ACCEPT_HEADER] !== undefined && request.remainingParts.length > 0)
      return this.#sendRemainingParts(request, headers[ACCEPT_HEADER], message.reply);
    const header = headers?.[FRAGMENT_HEADER];
    if (header === undefined) return this.#finishWithResponse(request, message, headers);
    const deferredBytes = deferredResponseSize(headers);
    if (deferredBytes !== undefined) return this.#fetchDeferred(request, deferredBytes, message);
    const fragment = decodeFragment(header);
    if (fragment === undefined) return;
    const reassembled = this.dependencies.reassembler.add(token, fragment, message);
    if (reassembled !== undefined) this.#finishWithResponse(request, reassembled, reassembled.headers);
  }

  /** Ends all current requests. New ones that callbacks start meanwhile are not affected. */
  failAll(why: NoResponseReason): void {
    for (const request of [...this.#pending.values()]) this.#finish(request, { kind: "no-answer", why });
  }

  /**
   * Fails the pending requests to these subjects, because their path has broken. Some of them may have taken
   * another path, and still be executed.
   */
  failRequestsTo(subjects: ReadonlySet<string>): void {
    for (const request of [...this.#pending.values()])
      if (subjects.has(request.subject)) this.#finish(request, { kind: "no-answer", why: "disconnected" });
  }

  close(): void {
    this.failAll("closed");
    this.#deadlines.cancel();
  }

  /** Drops all requests without callbacks. */
  abandon(): void {
    this.#pending.clear();
    this.#deadlines.cancel();
  }

  #finishWithResponse(
    request: PendingRequest,
    { payload, isLasting = false, parcel }: Pick<InboundMessage, "payload" | "isLasting" | "parcel">,
    headers: Headers | undefined,
  ): void {
    this.#finish(request, { kind: "answer", payload, headers, isLasting, parcel });
  }

  /**
   * Fetches a deferred response part by part. The timeout then no longer applies to the response as a whole,
   * only to each of its parts.
   */
  #fetchDeferred(request: PendingRequest, bytes: number, { reply, headers }: LinkMessage): void {
    if (reply === undefined) return;
    request.deadline = Infinity;
    const sendRequest = this.request.bind(this);
    fetchDeferredResponse({ subject: reply, bytes }, sendRequest, this.dependencies.clock, (payload) => {
      if (payload === undefined) this.#finish(request, { kind: "no-answer", why: "timeout" });
      else this.#finishWithResponse(request, { payload, isLasting: true }, withoutFragment(headers));
    });
  }

  /** Each receiver that accepts the request gets the other parts. Usually there is one. */
  #sendRemainingParts(request: PendingRequest, id: string, to: string | undefined): void {
    if (to === undefined) return;
    for (const { fragment, payload } of request.remainingParts) {
      if (fragment.id !== id) return;
      this.dependencies.link.send(to, payload, undefined, { [FRAGMENT_HEADER]: encodeFragment(fragment) });
    }
  }

  #failExpired(): void {
    const now = this.dependencies.clock.now();
    for (const request of [...this.#pending.values()])
      if (request.deadline <= now) this.#finish(request, { kind: "no-answer", why: "timeout" });
    let next = Infinity;
    for (const { deadline } of this.#pending.values()) next = Math.min(next, deadline);
    this.#deadlines.fireBy(next, DEADLINE_SPACING_MS);
  }

  #finish(request: PendingRequest, result: RequestResult): void {
    if (this.#pending.delete(request.token)) request.callback(result);
  }
}
