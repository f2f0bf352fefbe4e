import { copyBytes, type Clock, type Scheduler } from "@quorate/base";
import type { BrokerLink, LinkReceiver, LinkServiceDefinition, LinkServiceHandle } from "../src/broker-link";
import { NotConnectedError, TransportClosedError } from "../src/errors";
import type { Headers, Subscription, TransportStatus } from "../src/transport";
import type { SubscriptionTable, TableEntry } from "./subscription-table";

export interface RoutedMessage {
  readonly subject: string;
  readonly payload: Uint8Array;
  readonly reply: string | undefined;
  readonly headers: Headers | undefined;
}

/** The functions of the broker that a {@link MemoryLink} needs. */
export interface MemoryBroker {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly subscriptions: SubscriptionTable<MemoryLink>;
  route(from: MemoryLink, envelope: RoutedMessage): void;
  forget(link: MemoryLink): void;
  /** Decides if messages that have already reached the broker survive the end of a connection. */
  survivesDisconnect(): boolean;
}

/** The limit of a broker with default settings. */
const MESSAGE_BYTES_MAX = 1024 * 1024;

/** One connection to a {@link MemoryNetwork}. */
export class MemoryLink implements BrokerLink {
  readonly inbox: string;
  readonly messageBytesMax = MESSAGE_BYTES_MAX;
  readonly #entries = new Set<TableEntry<MemoryLink>>();
  readonly #createdAt = new WeakMap<TableEntry<MemoryLink>, number>();
  #statusChanged: (status: TransportStatus) => void = () => {};
  #status: TransportStatus = "connected";
  #connection = 0;
  /** Messages of the last connection survive its end if they reached the broker by this time. */
  #survivalCutoff = -Infinity;
  #connectedAt: number;

  constructor(
    readonly options: { readonly name: string; readonly number: number },
    private readonly broker: MemoryBroker,
  ) {
    this.#connectedAt = broker.clock.now();
    // The last part has the form of the ids in NATS, which `takesParts` relies on.
    this.inbox = `_INBOX.${options.name.replace(/[^\w-]/g, "_")}.${String(options.number).padStart(22, "0")}`;
  }

  get name(): string {
    return this.options.name;
  }

  get connected(): boolean {
    return this.#status === "connected";
  }

  /** The number of lost connections. Messages sent before the last loss normally never arrive. */
  get connection(): number {
    return this.#connection;
  }

  /**
   * True if the message is lost. `sentOn` is the connection that sent it; `reachesAt` is the time when it
   * reaches the broker.
   */
  hasLost(sentOn: number, reachesAt: number): boolean {
    if (sentOn === this.#connection) return false;
    return sentOn < this.#connection - 1 || reachesAt > this.#survivalCutoff;
  }

  /** The time from which a subscription is active, in milliseconds: its creation or the last reconnect. */
  subscribedAt(entry: TableEntry<MemoryLink>): number {
    return Math.max(this.#connectedAt, this.#createdAt.get(entry) ?? 0);
  }

  attach(statusChanged: (status: TransportStatus) => void): void {
    this.#statusChanged = statusChanged;
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (!this.connected) return false;
    this.broker.route(this, { subject, payload: copyBytes(payload), reply, headers });
    return true;
  }

  subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (this.#status === "closed") throw new TransportClosedError(`subscribe to ${subject}`);
    const entry: TableEntry<MemoryLink> = { client: this, subject, queue, receive };
    this.#entries.add(entry);
    this.#createdAt.set(entry, this.broker.clock.now());
    this.broker.subscriptions.add(entry);
    return {
      unsubscribe: () => {
        this.#entries.delete(entry);
        this.broker.subscriptions.remove(entry);
      },
    };
  }

  serve(definition: LinkServiceDefinition): Promise<LinkServiceHandle> {
    if (this.#status === "closed")
      return Promise.reject(new TransportClosedError(`serve ${definition.name}`));
    const subscriptions = definition.endpoints.map(({ subject, receive }) =>
      this.subscribe(subject, definition.queue, receive),
    );
    return Promise.resolve({
      // There is no discovery.
      countRequest: (_endpoint, handle) => handle(),
      countError: () => undefined,
      stop: () => {
        for (const subscription of subscriptions) subscription.unsubscribe();
        return Promise.resolve();
      },
    });
  }

  flush(): Promise<void> {
    if (this.#status === "closed") return Promise.reject(new TransportClosedError("flush"));
    if (this.#status === "disconnected") return Promise.reject(new NotConnectedError("flush"));
    return new Promise((resolve) => this.broker.scheduler.post(resolve));
  }

  close(): Promise<void> {
    this.#end();
    this.#statusChanged("closed");
    return Promise.resolve();
  }

  disconnect(): void {
    if (this.#status !== "connected") return;
    this.#status = "disconnected";
    this.#recordConnectionLoss();
    this.#statusChanged("disconnected");
  }

  reconnect(): void {
    if (this.#status !== "disconnected") return;
    this.#status = "connected";
    this.#connectedAt = this.broker.clock.now();
    this.#statusChanged("connected");
  }

  /**
   * Ends the connection like a crash of its process: it sends and receives nothing more, and makes no
   * callbacks.
   */
  crash(): void {
    this.#recordConnectionLoss();
    this.#end();
  }

  #recordConnectionLoss(): void {
    this.#connection += 1;
    this.#survivalCutoff = this.broker.survivesDisconnect() ? this.broker.clock.now() : -Infinity;
  }

  #end(): void {
    if (this.#status === "closed") return;
    this.#status = "closed";
    for (const entry of this.#entries) this.broker.subscriptions.remove(entry);
    this.#entries.clear();
    this.broker.forget(this);
  }
}
