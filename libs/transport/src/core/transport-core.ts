import { EMPTY_BYTES, type ByteSource, type Clock, type Parcel, type Scheduler } from "@quorate/base";
import type { BrokerLink, LinkMessage, LinkReceiver, LinkServiceHandle } from "../broker-link";
import { encodedHeaderSize, NO_MEMORY_ERROR, serviceErrorHeaders } from "../headers";
import { inboxOf, isRequestReplySubject, isSendable } from "../subject";
import type {
  AnswerStream,
  InboundMessage,
  Inbox,
  InstanceOptions,
  PublishOptions,
  RequestOptions,
  RequestResult,
  ServiceDefinition,
  ServiceHandle,
  SubscribeOptions,
  Subscription,
  Transport,
  TransportStatus,
} from "../transport";
import { encodeFragment, FRAGMENT_HEADER, Fragmenter, type FragmentPart } from "./fragment";
import {
  deferredResponseHeaders,
  ResponsePartServer,
  splitIntoParts,
  type DeferredParts,
} from "./deferred-response";
import { InstanceSubjects } from "./instance-subjects";
import { PacedResponses, type SendSteps } from "./paced-responses";
import { Reassembler, type RequestMemoryBudget } from "./reassembler";
import { RequestMux } from "./request-mux";
import { StreamedParts } from "./streamed-parts";
import { SubscriptionReceiver } from "./subscription-receiver";

export interface TransportCoreOptions {
  /** Larger payloads are sent in parts of this size. Default 512 KiB: half of a broker's usual limit. */
  readonly fragmentBytes?: number;
  /** The maximum message size. Only responses may be larger. Default {@link MESSAGE_BYTES_MAX}. */
  readonly messageBytesMax?: number;
  /**
   * Milliseconds without a new part after which an incomplete message is dropped. Default 30,000, so that a
   * slow link has time for a part.
   */
  readonly reassemblyTimeoutMs?: number;
  /** The maximum memory for incomplete messages together. Default: four messages of the maximum size. */
  readonly reassemblyBytesMax?: number;
  /**
   * The memory budget for fragmented requests that have only partly arrived. If a budget is set, a request
   * that is dropped for lack of memory gets an error response.
   */
  readonly requestMemoryBudget?: RequestMemoryBudget | undefined;
  /** The maximum number of unanswered requests. Further ones end as "not-sent". Default 65,536. */
  readonly requestsMax?: number;
  /**
   * Decides whether this client may send its response to `reply`, for a request that arrived on `subject`. If
   * not, the request is dropped. This stops a sender from making this client publish to a subject on which
   * the sender itself may not publish. Default: all reply subjects are accepted.
   */
  readonly acceptsReply?: (reply: string, subject: string) => boolean;
}

export interface TransportCoreDependencies {
  readonly link: BrokerLink;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

export const DEFAULT_FRAGMENT_BYTES = 512 * 1024;

/**
 * The default size limit of a message. It equals a broker's default `max_pending`: the broker disconnects a
 * client that has more unread data than this.
 */
export const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

/**
 * How many finished response streams keep their last parts in memory. A requester doesn't say when it has all
 * parts, and may request the last parts again.
 */
const ENDED_STREAMS_MAX = 2;

/**
 * Implements {@link Transport} on any {@link BrokerLink}, so that requests, fragmentation and connection
 * status work the same with all brokers.
 *
 * One private subscription, `<inbox>.*.*`, receives all messages that are addressed to this client alone. The
 * subject's last two tokens are called its *scope*. The scope `r.<n>` is for the response to a request, and
 * `i.<n>` for an inbox from `openInbox`. The scope `s.<n>` is for the later parts of a large message, and for
 * the private subjects of a service instance. The letters differ so that a broker can allow applications to
 * publish only to `s.<n>`.
 */
export class TransportCore implements Transport {
  readonly #link: BrokerLink;
  readonly #clock: Clock;
  readonly #fragmenter: Fragmenter;
  readonly #reassembler: Reassembler;
  readonly #requestMemoryBudget: RequestMemoryBudget | undefined;
  readonly #requestMux: RequestMux;
  readonly #pacedResponses: PacedResponses;
  /**
   * The keys in `#receiversByInboxSuffix` of the response streams that finished most recently, oldest first.
   */
  readonly #endedStreamSuffixes: string[] = [];
  readonly #receiversByInboxSuffix = new Map<string, Pick<SubscriptionReceiver, "receive" | "close">>();
  readonly #instanceSubjects: InstanceSubjects;
  readonly #messageBytesMax: number;
  readonly #statusListeners = new Set<(status: TransportStatus) => void>();
  readonly #acceptsReply: (reply: string, subject: string) => boolean;
  #inbox: Inbox;
  /** How many inbox subjects have been allocated to receivers. Numbers the next one. */
  #scopeCount = 0;
  #status: TransportStatus;

  constructor(options: TransportCoreOptions, dependencies: TransportCoreDependencies) {
    const { link } = dependencies;
    this.#link = link;
    this.#clock = dependencies.clock;
    this.#messageBytesMax = options.messageBytesMax ?? MESSAGE_BYTES_MAX;
    this.#status = link.connected ? "connected" : "disconnected";
    this.#fragmenter = new Fragmenter({
      idPrefix: link.inbox.slice(link.inbox.lastIndexOf(".") + 1),
      fragmentBytes: options.fragmentBytes ?? DEFAULT_FRAGMENT_BYTES,
    });
    this.#reassembler = new Reassembler(
      {
        timeoutMs: options.reassemblyTimeoutMs ?? 30_000,
        messageBytesMax: this.#messageBytesMax,
        bytesMax: options.reassemblyBytesMax ?? 4 * this.#messageBytesMax,
      },
      {
        clock: dependencies.clock,
        refuse: (reply) => link.send(reply, EMPTY_BYTES, undefined, serviceErrorHeaders(NO_MEMORY_ERROR)),
      },
    );
    this.#requestMemoryBudget = options.requestMemoryBudget;
    this.#requestMux = new RequestMux(
      { requestsMax: options.requestsMax ?? 65_536, messageBytesMax: this.#messageBytesMax },
      { ...dependencies, fragmenter: this.#fragmenter, reassembler: this.#reassembler },
    );
    this.#pacedResponses = new PacedResponses(link, dependencies.clock);
    this.#acceptsReply = (reply, subject) =>
      isSendable(reply) && options.acceptsReply?.(reply, subject) !== false;
    this.#instanceSubjects = new InstanceSubjects(link, dependencies.clock, this.#acceptsReply);
    link.attach(this.#onLinkStatusChanged, (subjects) => this.#requestMux.failRequestsTo(subjects));
    this.#inbox = this.#subscribeInbox();
  }

  get status(): TransportStatus {
    return this.#status;
  }

  get wholeBytesMax(): number | undefined {
    return this.#link.messageBytesMax || undefined;
  }

  onStatus(listener: (status: TransportStatus) => void): Subscription {
    // Each registration gets its own wrapper function, so that the same listener can be added to the set
    // twice.
    const wrapper = (status: TransportStatus): void => listener(status);
    this.#statusListeners.add(wrapper);
    return { unsubscribe: () => void this.#statusListeners.delete(wrapper) };
  }

  isDirect(subject: string): boolean {
    return this.#link.isDirect?.(subject) === true;
  }

  publish(subject: string, payload: Uint8Array, options?: PublishOptions): boolean {
    if (options?.whole === true) return this.#publishUnfragmented(subject, payload, options);
    const { length } = payload;
    if (!this.#fragmenter.mustSplit(payload) || this.#link.canSendUnfragmented?.(subject, length) === true)
      return this.#link.send(subject, payload, options?.reply, options?.headers, options?.lasting);
    if (payload.length > this.#messageBytesMax) return this.#publishDeferred(subject, payload, options);
    return this.#fragmenter.split(payload, false).every((part) => this.#sendPart(subject, part, options));
  }

  publishPaced(
    subject: string,
    payload: ByteSource,
    options: Pick<PublishOptions, "headers" | "whole">,
    onSent: (isPayloadReusable: boolean) => void,
  ): boolean {
    if (!this.#link.connected || (options.whole === true && !this.#fitsInOneMessage(payload, options)))
      return false;
    if (options.whole === true || payload.length <= this.#messageBytesMax)
      this.#pacedResponses.add(subject, this.#sendSteps(subject, payload, options), () => onSent(true));
    else if (this.#publishDeferred(subject, payload, options)) onSent(false);
    else return false;
    return true;
  }

  /** Sends a response lazily. Each step of the generator sends one NATS message, and yields its size. */
  *#sendSteps(subject: string, payload: ByteSource, options: PublishOptions): SendSteps {
    if (options.whole === true || !this.#fragmenter.mustSplit(payload)) {
      if (this.publish(subject, payload.subarray(0, payload.length), options)) yield payload.length;
      return;
    }
    for (const part of this.#fragmenter.parts(payload, false)) {
      if (!this.#sendPart(subject, part, options)) return;
      yield part.payload.length;
    }
  }

  #sendPart(subject: string, { fragment, payload }: FragmentPart, options?: PublishOptions): boolean {
    const header = { [FRAGMENT_HEADER]: encodeFragment(fragment) };
    return fragment.part === 0
      ? this.#link.send(subject, payload, options?.reply, { ...options?.headers, ...header })
      : this.#link.send(subject, payload, undefined, header);
  }

  #publishUnfragmented(subject: string, payload: Uint8Array, options: PublishOptions): boolean {
    return (
      this.#fitsInOneMessage(payload, options) &&
      this.#link.send(subject, payload, options.reply, options.headers)
    );
  }

  #fitsInOneMessage({ length }: ByteSource, { headers }: PublishOptions): boolean {
    return length + encodedHeaderSize(headers) <= (this.wholeBytesMax ?? Infinity);
  }

  publishStream(subject: string, stream: AnswerStream, options: Pick<PublishOptions, "headers">): boolean {
    const inboxSuffix = this.#nextInboxSuffix("s");
    const parts = new StreamedParts(stream, this.#fragmenter.options.fragmentBytes, () => {
      stream.close();
      this.#endedStreamSuffixes.push(inboxSuffix);
      if (this.#endedStreamSuffixes.length > ENDED_STREAMS_MAX)
        this.#removeReceiver(this.#endedStreamSuffixes.shift()!);
    });
    return this.#announceDeferredResponse(
      subject,
      { scope: inboxSuffix, parts, bytes: stream.length },
      options,
    );
  }

  #publishDeferred(subject: string, payload: ByteSource, options: PublishOptions | undefined): boolean {
    const parts = splitIntoParts(payload, this.#fragmenter.options.fragmentBytes);
    return this.#announceDeferredResponse(
      subject,
      { scope: this.#nextInboxSuffix("s"), parts, bytes: payload.length },
      options,
    );
  }

  /**
   * Announces a deferred response (a large response that the requester fetches part by part), and serves its
   * parts. Returns false unless `subject` is the reply subject of a request, because only a requester can
   * fetch the parts.
   */
  #announceDeferredResponse(
    subject: string,
    {
      scope,
      parts,
      bytes,
    }: { readonly scope: string; readonly parts: DeferredParts; readonly bytes: number },
    options: PublishOptions | undefined,
  ): boolean {
    if (!isRequestReplySubject(subject)) return false;
    const server = new ResponsePartServer({ parts, inbox: inboxOf(subject) }, this.#link, this.#clock, () =>
      this.#removeReceiver(scope),
    );
    this.#receiversByInboxSuffix.set(scope, server);
    const headers = { ...options?.headers, ...deferredResponseHeaders(bytes) };
    return this.#link.send(subject, EMPTY_BYTES, `${this.#link.inbox}.${scope}`, headers);
  }

  subscribe(
    subject: string,
    handler: (message: InboundMessage) => void,
    options?: SubscribeOptions,
  ): Subscription {
    const { receive, close } = this.#openHandler(handler, options?.instance);
    const subscription = this.#link.subscribe(subject, options?.queue, receive);
    return {
      unsubscribe: () => {
        close();
        subscription.unsubscribe();
      },
    };
  }

  openInbox(handler: (message: InboundMessage) => void): Inbox {
    const { scope: inboxSuffix } = this.#addReceiver(handler, "i");
    const link = this.#link;
    return {
      get subject() {
        return `${link.inbox}.${inboxSuffix}`;
      },
      unsubscribe: () => this.#removeReceiver(inboxSuffix),
    };
  }

  request(
    subject: string,
    payload: Uint8Array,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    this.#requestMux.request(subject, payload, options, callback);
  }

  publishParcel(subject: string, parcel: Parcel, options?: PublishOptions): boolean {
    return this.#link.sendParcel?.(subject, parcel, options?.reply, options?.headers) === true;
  }

  requestParcel(
    subject: string,
    parcel: Parcel,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): boolean {
    return this.#requestMux.requestParcel(subject, parcel, options, callback);
  }

  async serve(definition: ServiceDefinition): Promise<ServiceHandle> {
    const closeCallbacks: (() => void)[] = [];
    let linkService: LinkServiceHandle | undefined = undefined;
    const endpoints = definition.endpoints.map(({ handler, instance, ...endpoint }) => {
      const countFailure = (reason: string): void => linkService?.countError(endpoint.name, reason);
      const runAndCount = (handle: () => void): void =>
        linkService === undefined ? handle() : linkService.countRequest(endpoint.name, handle);
      const { receive, close } = this.#openHandler(
        (message) => handler(message, countFailure),
        instance,
        runAndCount,
      );
      closeCallbacks.push(close);
      return { ...endpoint, receive };
    });
    linkService = await this.#link.serve({ ...definition, endpoints, acceptsReply: this.#acceptsReply });
    return {
      stop: async () => {
        // The handlers stay open until here, to handle the messages that have already arrived.
        await linkService?.stop();
        for (const close of closeCallbacks) close();
      },
    };
  }

  flush(): Promise<void> {
    return this.#link.flush();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#pacedResponses.finish();
    await this.#link.close();
    this.#onLinkStatusChanged("closed");
  }

  /** Ends the transport like a crash of its process, without callbacks. For simulations. */
  abandon(): void {
    this.#status = "closed";
    this.#statusListeners.clear();
    this.#requestMux.abandon();
    this.#releaseResources();
  }

  #releaseResources(): void {
    this.#reassembler.close();
    this.#pacedResponses.abandon();
    for (const receiver of this.#receiversByInboxSuffix.values()) receiver.close();
    this.#receiversByInboxSuffix.clear();
  }

  #subscribeInbox(): Inbox {
    const subject = this.#link.inbox;
    const subscription = this.#link.subscribe(`${subject}.*.*`, undefined, this.#receiveInboxMessage);
    return { subject, unsubscribe: () => subscription.unsubscribe() };
  }

  readonly #onLinkStatusChanged = (status: TransportStatus): void => {
    if (status === "disconnected" && this.#inbox.subject !== this.#link.inbox) {
      this.#inbox.unsubscribe();
      this.#inbox = this.#subscribeInbox();
    }
    if (status === this.#status || this.#status === "closed") return;
    this.#status = status;
    // The status is updated before pending requests are failed. So a callback that immediately retries gets
    // "not-sent", instead of the same failure later.
    if (status === "disconnected") {
      this.#instanceSubjects.disconnected();
      this.#requestMux.failAll("disconnected");
    }
    if (status === "closed") {
      this.#requestMux.close();
      this.#releaseResources();
    }
    for (const listener of [...this.#statusListeners]) {
      if (this.#statusListeners.has(listener)) listener(status);
    }
  };

  readonly #receiveInboxMessage = (message: LinkMessage): void => {
    const inboxSuffix = message.subject.slice(this.#inbox.subject.length + 1);
    if (inboxSuffix.startsWith("r.")) return this.#requestMux.receive(inboxSuffix, message);
    const receiver = this.#receiversByInboxSuffix.get(inboxSuffix);
    if (receiver === undefined) this.#instanceSubjects.receive(inboxSuffix, message);
    else receiver.receive(message);
  };

  /**
   * Creates the receiver for the messages of a subscription.
   *
   * @param runAndCount Runs the handler and counts the request in the service's statistics. Used for requests
   *   to this instance's private subjects, which the link doesn't count.
   */
  #openHandler(
    handler: (message: InboundMessage) => void,
    instanceOptions: InstanceOptions | undefined,
    runAndCount = (handle: () => void): void => handle(),
  ): { readonly receive: LinkReceiver; readonly close: () => void } {
    const { scope: inboxSuffix, receiver } = this.#addReceiver(handler);
    if (instanceOptions === undefined)
      return { receive: receiver.receive, close: () => this.#removeReceiver(inboxSuffix) };
    const instanceSubscription = this.#instanceSubjects.serve(instanceOptions, (message) =>
      runAndCount(() => receiver.receive(message)),
    );
    return {
      receive: (message) => {
        if (!instanceSubscription.receiveFromGroup(message)) receiver.receive(message);
      },
      close: () => {
        instanceSubscription.unsubscribe();
        this.#removeReceiver(inboxSuffix);
      },
    };
  }

  /**
   * Registers a receiver under a new subject in this client's inbox. `suffixLetter` is "s" for a
   * subscription, or "i" for an inbox from `openInbox`.
   */
  #addReceiver(
    handler: (message: InboundMessage) => void,
    suffixLetter: "s" | "i" = "s",
  ): {
    readonly scope: string;
    readonly receiver: SubscriptionReceiver;
  } {
    const inboxSuffix = this.#nextInboxSuffix(suffixLetter);
    const receiver = new SubscriptionReceiver(
      {
        scope: inboxSuffix,
        handler,
        acceptsReply: this.#acceptsReply,
        budget: suffixLetter === "s" ? this.#requestMemoryBudget : undefined,
      },
      this.#link,
      this.#reassembler,
    );
    // Any application may publish to the inbox subjects `s.<n>`. So these accept only the later parts of a
    // fragmented request. Accepting a complete message would bypass the broker's permissions for the
    // subscription's subject.
    const receive = suffixLetter === "i" ? receiver.receive : receiver.receiveFurtherPart;
    this.#receiversByInboxSuffix.set(inboxSuffix, { receive, close: () => receiver.close() });
    return { scope: inboxSuffix, receiver };
  }

  /**
   * Returns the last two tokens of a new subject in this client's inbox, such as `s.1f`. The letter is "i"
   * for an inbox from `openInbox`, and "s" for all other receivers.
   */
  #nextInboxSuffix(suffixLetter: "s" | "i"): string {
    this.#scopeCount += 1;
    return `${suffixLetter}.${(this.#scopeCount - 1).toString(36)}`;
  }

  #removeReceiver(inboxSuffix: string): void {
    this.#receiversByInboxSuffix.get(inboxSuffix)?.close();
    this.#receiversByInboxSuffix.delete(inboxSuffix);
  }
}
