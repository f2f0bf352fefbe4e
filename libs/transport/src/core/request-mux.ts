import { copyOf, type Clock, type Scheduler, DeadlineTimer, type Instant, type Parcel } from "@quorate/base";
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
import { fetchHeld, heldBytesOf } from "./answer-part-server";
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

type NoAnswer = Extract<RequestResult, { readonly kind: "no-answer" }>["why"];

interface PendingRequest {
  readonly token: string;
  readonly subject: string;
  readonly callback: (result: RequestResult) => void;
  /** The other parts of a large request, for each receiver that accepts the first part. */
  readonly rest: readonly FragmentPart[];
  deadline: Instant;
}

/**
 * Assigns answers to requests. Each request has its own reply subject, and one wildcard subscription receives them
 * all. A subscription, promise or timer per request would cost more than the rest of the round trip.
 */
export class RequestMux {
  readonly #pending = new Map<string, PendingRequest>();
  readonly #deadlines: DeadlineTimer;
  #sent = 0;

  constructor(
    private readonly options: RequestMuxOptions,
    private readonly dependencies: RequestMuxDependencies,
  ) {
    this.#deadlines = new DeadlineTimer(dependencies.clock, () => this.#failExpired());
  }

  /** `callback` never runs before this returns. @throws {MessageTooLargeError} */
  request(
    subject: string,
    payload: Uint8Array,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const { link, fragmenter, scheduler } = this.dependencies;
    const { messageBytesMax } = this.options;
    const isWhole = !fragmenter.mustSplit(payload) || link.carriesWhole?.(subject, payload.length) === true;
    if (payload.length > messageBytesMax) throw new MessageTooLargeError(payload.length, messageBytesMax);
    if (!link.connected || this.#pending.size >= this.options.requestsMax) {
      scheduler.post(() => callback({ kind: "not-sent" }));
      return;
    }
    // Copied, because the other parts are sent later and the caller may reuse its buffer.
    const parts = isWhole ? NO_PARTS : fragmenter.split(copyOf(payload), true);
    const token = this.#nextToken;
    this.#expectAnswer(token, subject, options, callback, isWhole ? parts : parts.slice(1));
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
    this.#expectAnswer(token, subject, options, callback, NO_PARTS);
    return true;
  }

  get #nextToken(): string {
    return `r.${this.#sent.toString(36)}`;
  }

  #expectAnswer(
    token: string,
    subject: string,
    { timeoutMs }: RequestOptions,
    callback: PendingRequest["callback"],
    rest: PendingRequest["rest"],
  ): void {
    this.#sent += 1;
    const deadline = this.dependencies.clock.now() + timeoutMs;
    this.#pending.set(token, { token, subject, callback, rest, deadline });
    this.#deadlines.setBy(deadline, DEADLINE_SPACING_MS);
  }

  /** Handles a message to `<inbox>.<token>`. Ignores late, repeated and foreign ones. */
  receive(token: string, message: LinkMessage): void {
    const request = this.#pending.get(token);
    if (request === undefined) return;
    const headers = message.headers;
    if (headers === undefined && message.payload.length > 0) return this.#answer(request, message, undefined);
    if (message.payload.length === 0 && message.noResponders)
      return this.#finish(request, { kind: "no-responders" });
    // A request without further parts is accepted only if it has `ECHO_HEADERS`.
    if (headers?.[ACCEPT_HEADER] !== undefined && request.rest.length > 0)
      return this.#sendRest(request, headers[ACCEPT_HEADER], message.reply);
    const header = headers?.[FRAGMENT_HEADER];
    if (header === undefined) return this.#answer(request, message, headers);
    const heldBytes = heldBytesOf(headers);
    if (heldBytes !== undefined) return this.#fetch(request, heldBytes, message);
    const fragment = decodeFragment(header);
    if (fragment === undefined) return;
    const whole = this.dependencies.reassembler.add(token, fragment, message);
    if (whole !== undefined) this.#answer(request, whole, whole.headers);
  }

  /** Ends all current requests. New ones that callbacks start meanwhile are not affected. */
  failAll(why: NoAnswer): void {
    for (const request of [...this.#pending.values()]) this.#finish(request, { kind: "no-answer", why });
  }

  /** Ends the current requests to these subjects. Some of them may have taken another way, and still be answered. */
  answerersLost(subjects: ReadonlySet<string>): void {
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

  #answer(
    request: PendingRequest,
    { payload, isLasting = false, parcel }: Pick<InboundMessage, "payload" | "isLasting" | "parcel">,
    headers: Headers | undefined,
  ): void {
    this.#finish(request, { kind: "answer", payload, headers, isLasting, parcel });
  }

  /** The timeout no longer applies to the response as a whole, only to each of its parts. */
  #fetch(request: PendingRequest, bytes: number, { reply, headers }: LinkMessage): void {
    if (reply === undefined) return;
    request.deadline = Infinity;
    const ask = this.request.bind(this);
    fetchHeld({ subject: reply, bytes }, ask, this.dependencies.clock, (whole) => {
      if (whole === undefined) this.#finish(request, { kind: "no-answer", why: "timeout" });
      else this.#answer(request, { payload: whole, isLasting: true }, withoutFragment(headers));
    });
  }

  /** Each receiver that accepts the request gets the other parts. Usually there is one. */
  #sendRest(request: PendingRequest, id: string, to: string | undefined): void {
    if (to === undefined) return;
    for (const { fragment, payload } of request.rest) {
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
    this.#deadlines.setBy(next, DEADLINE_SPACING_MS);
  }

  #finish(request: PendingRequest, result: RequestResult): void {
    if (this.#pending.delete(request.token)) request.callback(result);
  }
}
