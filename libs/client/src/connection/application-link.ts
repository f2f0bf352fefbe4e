import { messageOf } from "@quorate/base";
import {
  isSendable,
  NotConnectedError,
  TransportClosedError,
  type BrokerLink,
  type Headers,
  type LinkMessage,
  type LinkReceiver,
  type Subscription,
  type TransportStatus,
} from "@quorate/transport";
import { toNatsHeaders } from "@quorate/transport-nats";
import { createInbox } from "nats";
import type { NatsConnectionLike, NatsMessageLike, NatsSubscriptionLike } from "./nats-connection";

export interface ApplicationLinkOptions {
  readonly inboxPrefix: string;
  /** Called with each subject that the broker doesn't let this connection use. */
  readonly onDenied: (subject: string) => void;
  /**
   * Called with the text of any other error that the broker reports. The error may concern the application's
   * own messages.
   */
  readonly onError: (text: string) => void;
}

const NO_RESPONDERS_STATUS = 503;

/**
 * The broker link of a client that uses the application's NATS connection. Closing the link ends only the
 * link's own subscriptions.
 *
 * The link calls only the connection's public methods, so it works with any version of the NATS client. The
 * drawback is that it learns of a lost connection late. A request that is made in the meantime may be sent
 * after the reconnect, and ends with an unknown outcome.
 */
export class ApplicationLink implements BrokerLink {
  readonly inbox: string;
  readonly #options: ApplicationLinkOptions;
  readonly #connection: NatsConnectionLike;
  readonly #subscriptions = new Set<NatsSubscriptionLike>();
  #status: TransportStatus;
  #onStatusChange: (status: TransportStatus) => void = () => undefined;

  constructor(options: ApplicationLinkOptions, { connection }: { readonly connection: NatsConnectionLike }) {
    this.#options = options;
    this.#connection = connection;
    this.inbox = createInbox(options.inboxPrefix);
    this.#status = isConnected(connection) ? "connected" : "disconnected";
    void this.#followStatus();
    void connection.closed().then(() => this.#setStatus("closed"));
  }

  get connected(): boolean {
    // A draining connection still sends, but receives no responses.
    return (
      this.#status === "connected" &&
      isConnected(this.#connection) &&
      this.#connection.isDraining?.() !== true
    );
  }

  get messageBytesMax(): number {
    return this.#connection.info?.max_payload ?? 0;
  }

  attach(statusChanged: (status: TransportStatus) => void): void {
    this.#onStatusChange = statusChanged;
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (!this.connected || !isSendable(subject, reply)) return false;
    try {
      // The payload is copied, because the connection keeps a reference to it until the end of the event loop
      // turn.
      this.#connection.publish(subject, Buffer.from(payload), {
        ...(reply !== undefined && { reply }),
        ...(headers !== undefined && { headers: toNatsHeaders(headers) }),
      });
      return true;
    } catch (error) {
      // The message is above the broker's limit, or the application has begun to close the connection.
      this.#options.onError(messageOf(error));
      return false;
    }
  }

  subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (this.#status === "closed") throw new TransportClosedError(`subscribe to ${subject}`);
    // A draining connection closes soon.
    if (this.#connection.isDraining?.() === true) return { unsubscribe: () => undefined };
    const subscription = this.#connection.subscribe(subject, {
      ...(queue !== undefined && { queue }),
      callback: (error, message) => {
        if (error === null) deliver(message, receive);
      },
    });
    this.#subscriptions.add(subscription);
    return {
      unsubscribe: () => {
        if (this.#subscriptions.delete(subscription) && !subscription.isClosed()) subscription.unsubscribe();
      },
    };
  }

  serve(): Promise<never> {
    return Promise.reject(new TransportClosedError("serve on a connection of the application"));
  }

  async flush(): Promise<void> {
    if (!this.connected) throw new NotConnectedError("flush");
    await this.#connection.flush();
  }

  /** Ends this link's subscriptions, and leaves the application's connection open. */
  close(): Promise<void> {
    for (const subscription of this.#subscriptions) if (!subscription.isClosed()) subscription.unsubscribe();
    this.#subscriptions.clear();
    this.#setStatus("closed");
    return Promise.resolve();
  }

  async #followStatus(): Promise<void> {
    for await (const event of this.#connection.status()) {
      if (this.#status === "closed") return;
      if (event.type === "disconnect") this.#setStatus("disconnected");
      else if (event.type === "reconnect") this.#setStatus("connected");
      else if (event.type === "error") {
        const subject = deniedSubject(event);
        if (subject !== undefined) this.#options.onDenied(subject);
        else this.#options.onError(errorText(event, this.#connection));
      }
    }
  }

  #setStatus(status: TransportStatus): void {
    if (status === this.#status || this.#status === "closed") return;
    this.#status = status;
    this.#onStatusChange(status);
  }
}

/**
 * Returns whether the connection is up. The public API doesn't tell, so this reads the private field
 * `protocol.connected`, which both `nats` and `@nats-io/transport-node` have. If the field is missing, the
 * link learns of a disconnect a little later, from a status event.
 */
function isConnected(connection: NatsConnectionLike): boolean {
  const { protocol } = connection as { readonly protocol?: { readonly connected?: boolean } };
  return !connection.isClosed() && protocol?.connected !== false;
}

/**
 * Returns the subject that the broker denied, from an error event. The package `nats` has the subject in
 * `permissionContext`, and `@nats-io/transport-node` in `error`.
 */
function deniedSubject(event: object): string | undefined {
  const { permissionContext, error } = event as Readonly<Record<string, { readonly subject?: unknown }>>;
  const subject = permissionContext?.subject ?? error?.subject;
  return typeof subject === "string" ? subject : undefined;
}

/**
 * Returns the message of an error event. `@nats-io/transport-node` has the error in the event. `nats` has
 * only a code there, and keeps the error in the connection.
 */
function errorText(event: object, connection: NatsConnectionLike): string {
  const { error, data } = event as { readonly error?: unknown; readonly data?: unknown };
  const { protocol } = connection as { readonly protocol?: { readonly lastError?: unknown } };
  return messageOf(error ?? protocol?.lastError ?? data);
}

/**
 * Passes a message to its receiver. An exception is rethrown asynchronously: inside the connection it would
 * stop the application's other subscriptions.
 */
function deliver(message: NatsMessageLike, receive: LinkReceiver): void {
  try {
    receive(toLinkMessage(message));
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

function toLinkMessage({ subject, data, reply, headers }: NatsMessageLike): LinkMessage {
  return {
    subject,
    payload: data,
    reply: reply === "" ? undefined : reply,
    headers:
      headers === undefined
        ? undefined
        : Object.fromEntries([...headers].map(([name, values]) => [name, values[0] ?? ""])),
    noResponders: headers?.code === NO_RESPONDERS_STATUS,
  };
}
