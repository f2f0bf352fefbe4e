import type { Parcel } from "@quorate/base";
import type {
  Headers,
  InboundMessage,
  ServiceDefinition,
  ServiceHandle,
  Subscription,
  TransportStatus,
  ServiceEndpoint,
} from "./transport";

/**
 * A client's low-level connection to a broker, which each transport implementation provides. A link carries
 * single messages within the broker's payload limit. `TransportCore` adds request/response and fragmentation
 * on top, for all implementations.
 */
export interface BrokerLink {
  /**
   * The prefix of this client's private subjects, such as `_INBOX.x`, without a dot at the end. No other
   * client uses this prefix.
   *
   * The prefix changes if the link logs in as another user. To signal the change, the link reports the status
   * "disconnected" once more.
   */
  readonly inbox: string;
  readonly connected: boolean;
  /** The largest message in bytes, headers included. 0: unknown. */
  readonly messageBytesMax: number;
  /** The address of this side of the connection, if it has one. */
  readonly localAddress?: string | undefined;
  readonly isEncrypted?: boolean;
  /**
   * Registers the link's listeners. Must be called once, before any other method.
   *
   * @param statusChanged Called synchronously on each change of the connection status.
   * @param onRespondersLost Called if the route to these subjects has broken, so that pending requests to
   *   them may get no response.
   */
  attach(
    statusChanged: (status: TransportStatus) => void,
    onRespondersLost: (subjects: ReadonlySet<string>) => void,
  ): void;
  /** True if messages to `subject` don't go through the broker at the moment. */
  isDirect?(subject: string): boolean;
  /**
   * True if a message of this size can go to `subject` without fragmentation, although it is above the
   * broker's limit.
   */
  canSendUnfragmented?(subject: string, bytes: number): boolean;
  /** Returns the number of bytes that wait in this process for the receiver of `subject` to read them. */
  unreadBytes?(subject: string): number;
  /**
   * Sends one message. The caller may reuse `payload` afterwards, because the link copies it if necessary.
   * With `lasting`, the caller promises not to change the payload, and no copy is made.
   *
   * @returns False if the message was certainly dropped. A dropped message is never sent later.
   */
  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
    lasting?: boolean,
  ): boolean;
  /**
   * Sends a parcel (a message that is passed as an object, without encoding) to a receiver in this process.
   *
   * @returns False if this process has no such receiver. The caller must then encode the message.
   */
  sendParcel?(
    subject: string,
    parcel: Parcel,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean;
  /**
   * Subscribes to `subject`. The subscription is renewed after each reconnect.
   *
   * @throws {TransportClosedError}
   */
  subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription;
  /** Registers a NATS service, and subscribes to its endpoints. */
  serve(definition: LinkServiceDefinition): Promise<LinkServiceHandle>;
  /** @throws {NotConnectedError} */
  flush(): Promise<void>;
  /**
   * Delivers the messages that have arrived, writes those that `send` has accepted, and then closes.
   * Idempotent.
   */
  close(): Promise<void>;
}

/** Adds a direct path to a link, on which some messages bypass the broker. */
export interface DirectLinkProvider {
  /** Returns a link that uses the direct path where possible, and `link` for all other messages. */
  wrap(link: BrokerLink): BrokerLink;
}

/** Combines several providers. A message takes the first direct path that can carry it. */
export function combineDirectLinks(
  ...providers: readonly (DirectLinkProvider | undefined)[]
): DirectLinkProvider {
  return { wrap: (link) => providers.reduceRight((inner, provider) => provider?.wrap(inner) ?? inner, link) };
}

export type LinkReceiver = (message: LinkMessage) => void;

export interface LinkMessage extends InboundMessage {
  /** True if the broker itself sent this message, because the subject of a request has no subscribers. */
  readonly noResponders: boolean;
}

export interface LinkServiceDefinition extends Omit<ServiceDefinition, "endpoints"> {
  readonly endpoints: readonly LinkEndpoint[];
  /**
   * Decides whether the link may respond to a NATS service discovery request (`$SRV.*`) on the reply subject
   * `reply`. The link answers these requests itself. See `TransportCoreOptions`.
   */
  readonly acceptsReply?: (reply: string, subject: string) => boolean;
}

export interface LinkEndpoint extends Omit<ServiceEndpoint, "handler" | "instance"> {
  readonly receive: LinkReceiver;
}

export interface LinkServiceHandle extends ServiceHandle {
  /**
   * Runs `handle`, and counts it in the named endpoint's statistics. Used for requests that reach the
   * endpoint without passing through the broker.
   */
  countRequest(endpoint: string, handle: () => void): void;
  /** Counts a failed request to the endpoint of this name. */
  countError(endpoint: string, reason: string): void;
}

/**
 * The base class of a link that wraps another one, to send some messages on another path. It delegates
 * everything except `send` to the wrapped link.
 */
export abstract class LinkLayer implements Omit<BrokerLink, "send"> {
  protected constructor(protected readonly link: BrokerLink) {}

  get inbox(): string {
    return this.link.inbox;
  }

  get connected(): boolean {
    return this.link.connected;
  }

  get messageBytesMax(): number {
    return this.link.messageBytesMax;
  }

  attach(...listeners: Parameters<BrokerLink["attach"]>): void {
    this.link.attach(...listeners);
  }

  isDirect(subject: string): boolean {
    return this.link.isDirect?.(subject) === true;
  }

  canSendUnfragmented(subject: string, bytes: number): boolean {
    return this.link.canSendUnfragmented?.(subject, bytes) === true;
  }

  unreadBytes(subject: string): number {
    return this.link.unreadBytes?.(subject) ?? 0;
  }

  sendParcel(
    subject: string,
    parcel: Parcel,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    return this.link.sendParcel?.(subject, parcel, reply, headers) === true;
  }

  subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    return this.link.subscribe(subject, queue, receive);
  }

  serve(definition: LinkServiceDefinition): Promise<LinkServiceHandle> {
    return this.link.serve(definition);
  }

  flush(): Promise<void> {
    return this.link.flush();
  }

  close(): Promise<void> {
    return this.link.close();
  }
}
