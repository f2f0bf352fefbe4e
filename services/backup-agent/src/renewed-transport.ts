import { type Clock, type Timer, messageOf, backOffMs, type BackOffOptions } from "@quorate/base";
import type { Logger } from "@quorate/service";
import {
  NotConnectedError,
  TransportClosedError,
  type Inbox,
  type InboundMessage,
  type PublishOptions,
  type RequestOptions,
  type RequestResult,
  type ServiceDefinition,
  type ServiceHandle,
  type SubscribeOptions,
  type Subscription,
  type Transport,
  type TransportStatus,
} from "@quorate/transport";

export interface RenewedTransportOptions {
  /** Time for a broken connection to reconnect by itself, in milliseconds. After it, a new connection replaces it. */
  readonly reconnectMs: number;
  /** The time between two attempts to make a new connection. */
  readonly backOff: BackOffOptions;
}

export interface RenewedTransportDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Makes a new connection, with the current credentials. */
  readonly connect: () => Promise<Transport>;
}

/** A subscription or a service, which is attached to each new connection. */
type Attachment = (transport: Transport) => void;

/**
 * A transport that replaces a connection that doesn't come back. The broker of a `quorate member` has new credentials after each
 * restart, and a NATS client reconnects only with the old ones.
 */
export class RenewedTransport implements Transport {
  readonly #attachments = new Set<Attachment>();
  readonly #listeners = new Set<(status: TransportStatus) => void>();
  #current: Transport | undefined;
  #status: TransportStatus = "disconnected";
  #timer: Timer | undefined;

  /** @param first The first connection. */
  constructor(
    private readonly options: RenewedTransportOptions,
    private readonly dependencies: RenewedTransportDependencies,
    first: Transport,
  ) {
    this.#use(first);
  }

  get status(): TransportStatus {
    return this.#status;
  }

  onStatus(listener: (status: TransportStatus) => void): Subscription {
    const own = (status: TransportStatus): void => listener(status); // one entry per call, even for the same function
    this.#listeners.add(own);
    return { unsubscribe: () => void this.#listeners.delete(own) };
  }

  isDirect(subject: string): boolean {
    return this.#current?.isDirect(subject) === true;
  }

  publish(subject: string, payload: Uint8Array, options?: PublishOptions): boolean {
    return this.#current?.publish(subject, payload, options) ?? false;
  }

  subscribe(
    subject: string,
    handler: (message: InboundMessage) => void,
    options?: SubscribeOptions,
  ): Subscription {
    this.#mustBeOpen(`subscribe to ${subject}`);
    let live: Subscription | undefined;
    const detach = this.#attach((transport) => (live = transport.subscribe(subject, handler, options)));
    return {
      unsubscribe: () => {
        detach();
        live?.unsubscribe();
      },
    };
  }

  openInbox(handler: (message: InboundMessage) => void): Inbox {
    this.#mustBeOpen("open an inbox");
    let live: Inbox | undefined;
    const detach = this.#attach((transport) => (live = transport.openInbox(handler)));
    return {
      // Another one with each connection.
      get subject() {
        return live?.subject ?? "";
      },
      unsubscribe: () => {
        detach();
        live?.unsubscribe();
      },
    };
  }

  request(
    subject: string,
    payload: Uint8Array,
    options: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    if (this.#current !== undefined) return this.#current.request(subject, payload, options, callback);
    queueMicrotask(() => callback({ kind: "not-sent" }));
  }

  serve(definition: ServiceDefinition): Promise<ServiceHandle> {
    this.#mustBeOpen(`serve ${definition.name}`);
    let live: Promise<ServiceHandle | undefined> = Promise.resolve(undefined);
    const detach = this.#attach((transport) => {
      live = transport.serve(definition).catch((error: unknown) => {
        this.dependencies.logger.warn(
          "cannot serve requests on this broker connection; the next connection will try again",
          { name: definition.name, error },
        );
        return undefined; // the next connection serves it again
      });
    });
    const stop = async (): Promise<void> => {
      detach();
      await (await live)?.stop();
    };
    return live.then(() => ({ stop }));
  }

  async flush(): Promise<void> {
    this.#mustBeOpen("flush");
    if (this.#current === undefined) throw new NotConnectedError("flush");
    await this.#current.flush();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#timer?.cancel();
    const last = this.#current;
    this.#current = undefined;
    this.#setStatus("closed");
    await last?.[Symbol.asyncDispose]();
  }

  #mustBeOpen(operation: string): void {
    if (this.#status === "closed") throw new TransportClosedError(operation);
  }

  /** @returns Keeps it from later connections. */
  #attach(attach: Attachment): () => void {
    this.#attachments.add(attach);
    if (this.#current !== undefined) attach(this.#current);
    return () => void this.#attachments.delete(attach);
  }

  #use(transport: Transport): void {
    this.#current = transport;
    transport.onStatus((status) => {
      if (this.#current === transport) this.#changed(status);
    });
    for (const attach of this.#attachments) attach(transport);
    this.#changed(transport.status);
  }

  #changed(status: TransportStatus): void {
    this.#timer?.cancel();
    if (status === "closed") this.#current = undefined; // a closed connection never reconnects
    if (status !== "connected")
      this.#timer = this.dependencies.clock.setTimer(this.options.reconnectMs, () => void this.#replace());
    this.#setStatus(status === "connected" ? status : "disconnected");
  }

  #setStatus(status: TransportStatus): void {
    if (status === this.#status || this.#status === "closed") return;
    this.#status = status;
    for (const listener of [...this.#listeners]) listener(status);
  }

  async #replace(): Promise<void> {
    const { clock, logger, connect } = this.dependencies;
    const broken = this.#current;
    this.#current = undefined;
    try {
      await broken?.[Symbol.asyncDispose]();
    } catch (error) {
      logger.warn("a broken connection cannot be closed", { error });
    }
    for (let attempt = 1; this.#status !== "closed"; attempt += 1) {
      const pauseMs = backOffMs(this.options.backOff, attempt);
      try {
        const transport = await connect();
        if (this.status === "closed") return await transport[Symbol.asyncDispose]();
        logger.info("connected to a broker again");
        return this.#use(transport);
      } catch (error) {
        logger.warn("cannot connect to a broker", { reason: messageOf(error), againInMs: pauseMs });
      }
      await new Promise<void>((resolve) => void (this.#timer = clock.setTimer(pauseMs, resolve)));
    }
  }
}
