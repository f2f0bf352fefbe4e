import { copyBytes, type ByteArena, type ByteSource, type Parcel } from "@quorate/base";

/**
 * A connection to a message broker: best-effort publish, plain and queue subscriptions, request and reply.
 * Nothing is durable. A message may be lost, duplicated, late or reordered; each method tells what is
 * guaranteed.
 */
export interface Transport extends AsyncDisposable {
  readonly status: TransportStatus;
  /**
   * The largest message in bytes, headers included, that the broker carries without fragmentation.
   * `undefined` if it is unknown.
   */
  readonly wholeBytesMax?: number | undefined;
  /** Describes the broker of the latest connection. */
  broker?(): { readonly name: string; readonly version: string; readonly address: string } | undefined;
  /** Whether the broker of the latest connection has users. `undefined` if that is unknown. */
  brokerHasUsers?(): boolean | undefined;
  /**
   * The prefix of the subjects on which the broker lets this client receive. It may change after a reconnect.
   */
  inboxPrefix?(): string;
  /** Registers a listener that is called for each change of the connection status, in order. */
  onStatus(listener: (status: TransportStatus) => void): Subscription;

  /** True if messages to `subject` reach their receiver without the broker at the moment. */
  isDirect(subject: string): boolean;

  /**
   * Sends a message at most once. While disconnected, the message is dropped and not sent later, because a
   * late Raft message is worse than none. `payload` may be reused after the call.
   *
   * A payload above the broker's limit is fragmented. Only a response may be larger than `MESSAGE_BYTES_MAX`.
   * The requester fetches such a response in parts, so its payload must not change after the call.
   *
   * @returns False if the message was certainly dropped (disconnected, or too large). True doesn't mean that
   *   it arrives.
   */
  publish(subject: string, payload: Uint8Array, options?: PublishOptions): boolean;

  /**
   * Like `publish`, but for a large response, which is sent with backpressure: only as fast as the bytes
   * leave this process. `payload` must not change meanwhile.
   *
   * @param sent Called once, unless this method returns false, and possibly before this method returns.
   *   `isPayloadReusable` says whether `payload` may be reused. It is false if `payload` is larger than
   *   `MESSAGE_BYTES_MAX`, because the requester has yet to fetch such a payload.
   */
  publishPaced?(
    subject: string,
    payload: ByteSource,
    options: Pick<PublishOptions, "headers" | "whole">,
    sent: (isPayloadReusable: boolean) => void,
  ): boolean;

  /**
   * Sends a response that is read from `stream` while the requester fetches it. The transport closes the
   * stream when it is done with it. If this method returns false, the caller must close the stream.
   */
  publishStream?(subject: string, stream: AnswerStream, options: Pick<PublishOptions, "headers">): boolean;

  /** Handlers run one at a time per transport, in order of arrival. Wildcards `*` and `>` work as in NATS. */
  subscribe(
    subject: string,
    handler: (message: InboundMessage) => void,
    options?: SubscribeOptions,
  ): Subscription;

  /**
   * Subscribes to a new subject that only this client receives. Other clients can send to the subject once
   * they know it.
   */
  openInbox(handler: (message: InboundMessage) => void): Inbox;

  /**
   * Sends a request. Calls back exactly once, and never before this returns, with the first response or the
   * reason why there is none. Large requests and responses are fragmented, and this also works with queue
   * groups. (A large `publish` only reaches plain subscriptions.)
   *
   * @throws {MessageTooLargeError} The request is above `MESSAGE_BYTES_MAX`.
   */
  request(
    subject: string,
    payload: Uint8Array,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void;

  /**
   * Like `publish`, but passes a parcel (a message object that is not encoded) to a receiver in this process.
   *
   * @returns False if nothing was sent. See `publishPayload`.
   */
  publishParcel?(subject: string, parcel: Parcel, options?: PublishOptions): boolean;

  /**
   * Like `request`, but passes a parcel (a message object that is not encoded) to a receiver in this process.
   *
   * @returns False if nothing was sent; `callback` never runs then.
   */
  requestParcel?(
    subject: string,
    parcel: Parcel,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): boolean;

  /**
   * Subscribes the endpoints of a service as a queue group, and announces them for discovery (`$SRV.*` on
   * NATS).
   */
  serve(definition: ServiceDefinition): Promise<ServiceHandle>;

  /**
   * Resolves when the broker has processed everything that was sent and subscribed before.
   *
   * @throws {NotConnectedError} There is no connection, or it broke meanwhile.
   * @throws {TransportClosedError}
   */
  flush(): Promise<void>;
}

/** A response that is read in chunks, so that it is never entirely in memory. */
export interface AnswerStream {
  /** The total size of the response, in bytes. */
  readonly length: number;
  /**
   * Reads the next chunk of the response. The chunk's bytes must not change afterwards.
   *
   * @param done Gets the chunk, possibly synchronously. `done` is never called if the rest of the response is
   *   lost.
   */
  next(done: (piece: Uint8Array) => void): void;
  /** Closes the stream. Idempotent. */
  close(): void;
}

/** The state of the connection to the broker. "closed" is final. */
export type TransportStatus = "connected" | "disconnected" | "closed";

export interface Subscription {
  /** No handler runs after this returns. Idempotent. */
  unsubscribe(): void;
}

export interface Inbox extends Subscription {
  /** The inbox's subject. It may change after a reconnect. */
  readonly subject: string;
}

export type Headers = Readonly<Record<string, string>>;

export interface PublishOptions {
  readonly reply?: string;
  readonly headers?: Headers | undefined;
  /**
   * If true, the message is never fragmented, because its receiver can't reassemble parts. It may then have
   * up to {@link Transport.wholeBytesMax} bytes, and a larger one is not sent. See `takesParts`.
   */
  readonly whole?: boolean;
  /**
   * If true, the caller promises that `payload` never changes, even after the call. A receiver in this
   * process then gets the payload without a copy.
   */
  readonly lasting?: boolean;
}

export interface SubscribeOptions {
  /** Each message goes to only one member of a queue group. */
  readonly queue?: string;
  /** If set, clients can also address this subscriber directly, instead of through its queue group. */
  readonly instance?: InstanceOptions | undefined;
}

/**
 * The state that an instance of a service reports to its clients.
 *
 * - "ready": clients should stay with this instance.
 * - "spread": the instance works, but its capacity is limited. Each client should spread its requests over
 *   all instances.
 * - "unready": the instance runs, but lacks what most requests need. Any other instance is better.
 */
export type InstanceState = "ready" | "spread" | "unready";

/**
 * Lets clients address this instance of a service directly, instead of through its queue group. See
 * `InstanceSubjects`.
 */
export interface InstanceOptions {
  /**
   * The queue group's subjects for which this instance can be addressed directly. The subjects contain no
   * wildcards.
   */
  readonly subjects: readonly string[];
  readonly state: () => InstanceState;
  /** Called for each request that was sent to the queue group, rather than directly to this instance. */
  readonly sawRequestOfGroup?: ((message: InboundMessage) => void) | undefined;
}

export interface InboundMessage {
  readonly subject: string;
  /** Borrowed: a view into a shared receive buffer, valid until the handler returns. Copy it to keep it. */
  readonly payload: Uint8Array;
  readonly headers: Headers | undefined;
  /** The subject for a response, if one is expected. It stays valid after the handler has returned. */
  readonly reply: string | undefined;
  /** True if the payload never changes, so that it needs no copy. */
  readonly isLasting?: boolean | undefined;
  /**
   * The message as an object that was never encoded. Set only if the sender is in this process; `payload` is
   * then empty.
   */
  readonly parcel?: Parcel | undefined;
}

export interface RequestOptions {
  /** The time in milliseconds after which the request fails with "timeout". */
  readonly timeoutMs: number;
  readonly headers?: Headers | undefined;
  /** See {@link PublishOptions.lasting}. */
  readonly lasting?: boolean;
}

/**
 * The result of a request. Some failures have a field `brokerError`. It is the last error that the broker has
 * reported on the connection, and may be the cause of the failure.
 */
export type RequestResult =
  /** `payload` is borrowed and valid until the callback returns. */
  | {
      readonly kind: "answer";
      readonly payload: Uint8Array;
      readonly headers: Headers | undefined;
      /** True if the payload never changes, so that it needs no copy. */
      readonly isLasting?: boolean;
      /** See {@link InboundMessage.parcel}. */
      readonly parcel?: Parcel | undefined;
    }
  /** The subject has no subscribers, so nobody received the request. */
  | { readonly kind: "no-responders" }
  /** The request was not sent, because there is no connection or too many requests are pending. */
  | {
      readonly kind: "not-sent";
      readonly reason?: string;
      /** A machine-readable name for the reason. */
      readonly name?: string;
      /** True if the request waited in a queue while the client looked for a service instance. */
      readonly isHeld?: boolean;
      readonly brokerError?: string;
    }
  /**
   * The outcome is unknown: the request may have been received and executed. "disconnected" means that the
   * connection broke meanwhile. "abandoned" means that `InstanceChoice` has failed over from the receiver to
   * another instance.
   */
  | {
      readonly kind: "no-answer";
      readonly why: "timeout" | "disconnected" | "closed" | "abandoned";
      readonly brokerError?: string;
    };

export interface ServiceDefinition {
  readonly name: string;
  /** Semantic version, shown by discovery. */
  readonly version: string;
  readonly description: string;
  /** The name of the NATS queue group that the endpoints join. */
  readonly queue: string;
  /** Metadata that NATS service discovery shows for the service. */
  readonly metadata?: Readonly<Record<string, string>>;
  readonly endpoints: readonly ServiceEndpoint[];
}

export interface ServiceEndpoint {
  /** The endpoint's name, made of letters, digits, `-` and `_`. */
  readonly name: string;
  readonly subject: string;
  /** Metadata that NATS service discovery shows for the endpoint. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * Returns true while this endpoint may get requests straight from the clients that are connected to this
   * process, instead of through the queue group. Default: never.
   */
  readonly takesOwnClients?: (() => boolean) | undefined;
  /** Like `takesOwnClients`, but only for requests that need no quorum, such as serializable reads. */
  readonly takesOwnReads?: (() => boolean) | undefined;
  /**
   * If set, clients can also address this instance of the service directly, instead of through its queue
   * group.
   */
  readonly instance?: InstanceOptions | undefined;
  /**
   * Handles a request to the endpoint.
   *
   * @param failed Counts a failed request in the service's statistics (`$SRV.STATS`), which show `why` as the
   *   last error.
   */
  readonly handler: (message: InboundMessage, failed: (why: string) => void) => void;
}

export interface ServiceHandle {
  stop(): Promise<void>;
}

/**
 * Returns a payload that stays valid after the message handler has returned. The payload is copied only if
 * its memory may change.
 *
 * @param arena The arena to copy into. Pass an arena if a cache will keep the copy. Otherwise the copy is
 *   allocated in Node's buffer pool, where it keeps a 64 KiB slab alive.
 */
export function retainPayload(
  { payload, isLasting = false }: Pick<InboundMessage, "payload" | "isLasting">,
  arena?: ByteArena,
): Uint8Array {
  return isLasting ? payload : (arena?.copy(payload) ?? copyBytes(payload));
}

/**
 * Sends a request. Resolves with a copy of the response's payload, or with `undefined` if no response comes.
 */
export function requestOnce(
  transport: Pick<Transport, "request">,
  subject: string,
  payload: Uint8Array,
  timeoutMs: number,
): Promise<Uint8Array | undefined> {
  return new Promise((resolve) => {
    transport.request(subject, payload, { timeoutMs }, (result) =>
      resolve(result.kind === "answer" ? copyBytes(result.payload) : undefined),
    );
  });
}
