import type { Clock, Timer } from "@quorate/base";
import {
  isSendable,
  NotConnectedError,
  TransportClosedError,
  type BrokerLink,
  type Headers,
  type LinkReceiver,
  type LinkServiceDefinition,
  type LinkServiceHandle,
  type Subscription,
  type TransportStatus,
} from "@quorate/transport";
import { createInbox, Events, type Msg, type NatsConnection, type ServerInfo } from "nats";
import type { BrokerPings, PingedConnection } from "./broker-pings";
import type { BrokerTls } from "./broker-tls";
import { endpointStatsOf, guardDiscovery, type ClientInternals } from "./client-internals";
import { UnsendableSubjectError } from "./errors";
import { leaveLameDuck, type LameDuckOptions } from "./lame-duck";
import type { LoginAttempts } from "./login-attempts";
import { toNatsHeaders, NatsMessage } from "./nats-message";
import type { TransportNotice } from "./notice";
import type { NatsTransportOptions } from "./options";
import { explainFailedReconnects } from "./refused-connections";
import { reportStatus } from "./status-events";

/** From this payload size on, copying the payload costs more than writing it to the socket separately. */
const LARGE_PAYLOAD_BYTES = 64 * 1024;

export interface NatsLinkOptions extends Pick<NatsTransportOptions, "onAddresses" | "onUnresponsive"> {
  readonly logins: LoginAttempts;
  readonly tls: BrokerTls | undefined;
  /** Text that is put before the random id in the inbox subject. */
  readonly inboxTag?: string | undefined;
  readonly onServerInfo?: ((info: ServerInfo) => void) | undefined;
  readonly drainTimeoutMs: number;
  /** The smallest `max_payload` that a broker must have. */
  readonly neededPayloadBytes: number;
  readonly onNotice: (notice: TransportNotice) => void;
  /** If true, a request to a subject that the broker denies fails at once, instead of timing out. */
  readonly endsDeniedRequests: boolean;
  readonly lameDuck: LameDuckOptions;
  /** Pings the broker, to detect a connection that no longer responds. */
  readonly pings: BrokerPings;
}

/**
 * Implements {@link BrokerLink} with the `nats` package.
 *
 * - No message is passed to the library while it is disconnected, because the library would buffer some
 *   messages and send them after reconnecting. Unsent messages are discarded when the connection breaks.
 * - The class uses only callbacks, no iterators. An exception in a handler must not propagate into the
 *   library: the library's reader would stop permanently while the connection seems to work. So such an
 *   exception ends the process.
 */
export class NatsLink implements BrokerLink {
  /** The prefix of this client's private subjects. It changes if the link logs in as another user. */
  inbox: string;
  readonly #connection: NatsConnection;
  readonly #internals: ClientInternals;
  readonly #clock: Clock;
  #status: TransportStatus;
  #onStatusChanged: (status: TransportStatus) => void = () => {};
  #onRespondersLost: (subjects: ReadonlySet<string>) => void = () => {};
  #closePromise: Promise<void> | undefined;
  #isLeavingBroker = false;

  constructor(
    private readonly options: NatsLinkOptions,
    connection: NatsConnection,
    internals: ClientInternals,
    clock: Clock,
  ) {
    this.#clock = clock;
    this.#connection = connection;
    this.#internals = internals;
    const { logins } = options;
    const inboxId = createInbox().replace(/^.*\./, options.inboxTag ?? "");
    this.inbox = `${logins.inboxPrefix}.${inboxId}`;
    logins.onAttempt = () => {
      const inbox = `${logins.inboxPrefix}.${inboxId}`;
      if (inbox === this.inbox || this.#isUnusable) return;
      this.inbox = inbox;
      this.#onStatusChanged("disconnected");
    };
    this.#reportServerInfo();
    this.#status = internals.connected ? "connected" : "disconnected";
    const onNotice = (notice: TransportNotice): void => {
      options.onNotice(notice);
      if (notice.kind === "lame-duck") this.#leaveLameDuckBroker();
      if (notice.kind !== "permission-denied") return;
      if (options.endsDeniedRequests) this.#onRespondersLost(new Set([notice.subject]));
      // A user's permissions are part of the JWT. So if the credentials file has a new JWT, reconnect with
      // it, because it may allow more.
      if (logins.hasNewSecret()) internals.destroySocket();
    };
    options.onAddresses?.(internals.servers);
    let lastErrorText = "";
    internals.onError((text) => (lastErrorText = text));
    internals.onStatus((status) => {
      if (status.type === Events.Update) options.onAddresses?.(internals.servers);
      if (logins.handleStatus(status)) return;
      reportStatus(
        status,
        { ...options, onNotice, errorText: lastErrorText },
        { connection, internals, changed: this.#setStatus },
      );
    });
    explainFailedReconnects(internals, options.tls, clock, (error) =>
      onNotice({ kind: "broker-error", error }),
    );
    const pingedConnection: PingedConnection = {
      isConnected: () => internals.connected,
      ping: () => connection.flush(),
      receivedBytes: () => internals.receivedBytes,
      onStale: options.onUnresponsive ?? (() => internals.closeStaleConnection()),
    };
    options.pings.add(pingedConnection);
    void connection.closed().then(() => {
      options.pings.remove(pingedConnection);
      logins.cancelOrderDetection();
      this.#setStatus("closed");
    });
  }

  get connected(): boolean {
    return this.#status === "connected" && this.#internals.connected;
  }

  /**
   * The current broker's `max_payload`. It is read each time, because brokers of one cluster may have
   * different limits, and a client may move between them.
   */
  get messageBytesMax(): number {
    return this.#connection.info?.max_payload ?? 0;
  }

  get localAddress(): string | undefined {
    return this.#internals.localAddress;
  }

  get isEncrypted(): boolean {
    return this.#internals.isEncrypted;
  }

  attach(
    statusChanged: (status: TransportStatus) => void,
    onRespondersLost: (subjects: ReadonlySet<string>) => void,
  ): void {
    this.#onRespondersLost = onRespondersLost;
    this.#onStatusChanged = statusChanged;
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (!this.connected) return false;
    try {
      if (!isSendable(subject, reply)) throw new UnsendableSubjectError(subject, reply);
      const options = {
        ...(reply === undefined ? {} : { reply }),
        ...(headers === undefined ? {} : { headers: toNatsHeaders(headers) }),
      };
      // The library keeps a reference to the payload until it flushes at the end of the event loop turn, but
      // the caller may reuse the buffer. So a small payload is copied into a pooled buffer. A large payload
      // is flushed at once, which copies it anyway.
      const isLarge = payload.length >= LARGE_PAYLOAD_BYTES;
      this.#connection.publish(subject, isLarge ? payload : Buffer.from(payload), options);
      if (isLarge) this.#internals.flushNow();
      return true;
    } catch (error) {
      // Publishing while the connection is closing is expected and needs no notice.
      if (this.#closePromise === undefined)
        this.options.onNotice({ kind: "not-publishable", subject, error });
      return false;
    }
  }

  subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (this.#isUnusable) throw new TransportClosedError(`subscribe to ${subject}`);
    const subscription = this.#connection.subscribe(subject, {
      ...(queue === undefined ? {} : { queue }),
      callback: (error, message) => {
        if (error === null) deliver(message, receive); // errors also arrive as notices, see `reportStatus`
      },
    });
    return {
      unsubscribe: () => {
        if (!subscription.isClosed()) subscription.unsubscribe();
      },
    };
  }

  async serve({
    name,
    version,
    description,
    queue,
    metadata = {},
    endpoints,
    acceptsReply,
  }: LinkServiceDefinition): Promise<LinkServiceHandle> {
    if (this.#isUnusable) throw new TransportClosedError(`serve ${name}`);
    const service = await this.#connection.services.add({ name, version, description, queue, metadata });
    guardDiscovery(service, ({ reply = "", subject }) => acceptsReply?.(reply, subject) !== false);
    for (const { name: endpoint, subject, metadata: endpointMetadata = {}, receive } of endpoints) {
      service.addEndpoint(endpoint, {
        subject,
        metadata: endpointMetadata,
        handler: (error, message) => {
          if (error === null) deliver(message, receive);
        },
      });
    }
    return {
      countRequest: (endpoint, handle) => {
        const startedAt = Date.now();
        handle();
        endpointStatsOf(service, endpoint)?.countLatency(startedAt);
      },
      countError: (endpoint, reason) => endpointStatsOf(service, endpoint)?.countError(new Error(reason)),
      stop: async () => void (await service.stop()),
    };
  }

  async flush(): Promise<void> {
    if (this.#isUnusable) throw new TransportClosedError("flush");
    if (!this.connected) throw new NotConnectedError("flush");
    try {
      await this.#connection.flush();
    } catch (cause) {
      throw new NotConnectedError("flush", { cause });
    }
  }

  close(): Promise<void> {
    this.#closePromise ??= this.#drain();
    return this.#closePromise;
  }

  get #isUnusable(): boolean {
    return this.#closePromise !== undefined || this.#status === "closed";
  }

  /**
   * Leaves a broker that is in lame duck mode. If there is no other broker, the link stays connected as long
   * as possible.
   */
  #leaveLameDuckBroker(): void {
    if (this.#isLeavingBroker || this.#internals.servers.length < 2) return;
    this.#isLeavingBroker = true;
    const lameDuckServer = this.#connection.getServer();
    const broker = {
      flush: () => this.flush(),
      leave: () => {
        this.#isLeavingBroker = false;
        // The broker may have closed the connection meanwhile, and the library may have reconnected
        // elsewhere.
        const isStillConnected = this.connected && this.#connection.getServer() === lameDuckServer;
        if (isStillConnected && this.#closePromise === undefined) this.#internals.destroySocket();
      },
    };
    void leaveLameDuck(this.options.lameDuck, broker, { clock: this.#clock });
  }

  async #drain(): Promise<void> {
    // Without a connection there is nothing to drain, and the library would wait for one.
    if (this.connected) {
      const drained = this.#connection.drain().catch(() => {});
      let timer: Timer | undefined;
      const drainTimeout = new Promise<void>((resolve) => {
        timer = this.#clock.setTimer(this.options.drainTimeoutMs, resolve);
      });
      await Promise.race([drained, drainTimeout]);
      timer?.cancel();
    }
    const closed = this.#connection.close(); // harmless if the drain has already closed it
    // With `onUnresponsive`, failed pings don't close the connection. So the socket is destroyed here, or the
    // library would wait forever for a paused broker.
    if (this.options.onUnresponsive !== undefined) this.#internals.destroySocket();
    await closed;
    this.#setStatus("closed");
  }

  #reportServerInfo(): void {
    const { info } = this.#connection;
    if (info !== undefined) this.options.onServerInfo?.(info);
  }

  readonly #setStatus = (status: TransportStatus): void => {
    if (status === this.#status || this.#status === "closed") return;
    if (status === "connected") {
      // Don't report "connected" while closing, because listeners could no longer subscribe.
      if (this.#closePromise !== undefined) return;
      this.options.logins.succeeded();
      this.#reportServerInfo();
    }
    this.#status = status;
    this.#onStatusChanged(status);
  };
}

function deliver(message: Msg, receive: LinkReceiver): void {
  try {
    receive(new NatsMessage(message));
  } catch (error) {
    queueMicrotask(() => {
      throw error; // stays uncaught on purpose and ends the process, see the class comment
    });
  }
}
