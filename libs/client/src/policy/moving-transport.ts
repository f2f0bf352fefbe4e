import { ANONYMOUS_INBOX } from "@quorate/protocol";
import {
  NotConnectedError,
  type Inbox,
  type InstanceRequestOptions,
  type RequestResult,
  type Subscription,
  type Transport,
  type TransportStatus,
} from "@quorate/transport";

interface PendingRequest {
  readonly isWrite: boolean;
  readonly end: (result: RequestResult) => void;
}

/** One connection with its requests in flight. */
class TrackedConnection {
  readonly #pendingRequests = new Set<PendingRequest>();
  #isDraining = false;
  isClosed = false;

  constructor(readonly transport: Transport) {}

  /**
   * Registers a request in flight.
   *
   * @returns A function that ends the request, and passes the result to `callback` if there is a result. Only
   *   the first call of that function has an effect.
   */
  track(isWrite: boolean, callback: PendingRequest["end"]): (result?: RequestResult) => void {
    const end = (result?: RequestResult): void => {
      if (!this.#pendingRequests.delete(request)) return;
      if (result !== undefined) callback(result);
      if (this.#isDraining && this.#pendingRequests.size === 0) this.giveUp();
    };
    const request = { isWrite, end };
    this.#pendingRequests.add(request);
    return end;
  }

  /**
   * Starts to drain the connection: fails the reads in flight, and closes the connection when the last write
   * has ended.
   */
  leave(): void {
    this.#isDraining = true;
    for (const request of [...this.#pendingRequests]) if (!request.isWrite) request.end(DISCONNECTED);
    if (this.#pendingRequests.size === 0) this.giveUp();
  }

  /** Closes the connection. Its writes end with an unknown outcome. */
  giveUp(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const request of [...this.#pendingRequests]) request.end(DISCONNECTED);
    void this.transport[Symbol.asyncDispose]();
  }
}

/**
 * A connection to a broker that the client has moved away from. The connection stays open for the responses
 * to its writes.
 */
export type LeftConnection = Readonly<Pick<TrackedConnection, "isClosed" | "giveUp">>;

const DISCONNECTED: RequestResult = { kind: "no-answer", why: "disconnected" };

/**
 * A transport that can switch to another connection. To its users a switch looks like a reconnect, except
 * that writes in flight may still get their responses. Subscriptions stay with their connection, so their
 * owners subscribe again when the status is "connected".
 */
export class MovingTransport implements Transport {
  /** How many times this transport has switched to another connection. */
  moves = 0;
  #currentConnection: TrackedConnection;
  #drainingConnections: TrackedConnection[] = [];
  #statusSubscription: Subscription;
  /**
   * True while the listeners are told of a switch to another connection. The status is "disconnected" during
   * that time.
   */
  #isMoving = false;
  readonly #listeners = new Set<(status: TransportStatus) => void>();

  constructor(initialTransport: Transport) {
    this.#currentConnection = new TrackedConnection(initialTransport);
    this.#statusSubscription = initialTransport.onStatus(this.#notifyListeners);
  }

  get status(): TransportStatus {
    return this.#isMoving ? "disconnected" : this.#currentTransport.status;
  }

  get wholeBytesMax(): number | undefined {
    return this.#currentTransport.wholeBytesMax;
  }

  inboxPrefix(): string {
    return this.#currentTransport.inboxPrefix?.() ?? ANONYMOUS_INBOX;
  }

  /**
   * Sends all further messages over the transport `newTransport`. Reads in flight fail at once, so that their
   * callers retry them over the new transport.
   */
  moveTo(newTransport: Transport): LeftConnection {
    const oldConnection = this.#currentConnection;
    this.#statusSubscription.unsubscribe();
    this.#isMoving = true;
    if (oldConnection.transport.status === "connected") this.#notifyListeners("disconnected");
    this.#isMoving = false;
    this.#currentConnection = new TrackedConnection(newTransport);
    this.#drainingConnections = [
      ...this.#drainingConnections.filter(({ isClosed }) => !isClosed),
      oldConnection,
    ];
    this.#statusSubscription = newTransport.onStatus(this.#notifyListeners);
    this.moves += 1;
    oldConnection.leave();
    if (newTransport.status === "connected") this.#notifyListeners("connected");
    return oldConnection;
  }

  request(
    subject: string,
    payload: Uint8Array,
    options: InstanceRequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const endRequest = this.#currentConnection.track(options.isWrite === true, callback);
    try {
      this.#currentTransport.request(subject, payload, options, endRequest);
    } catch (error) {
      endRequest();
      throw error;
    }
  }

  flush(): Promise<void> {
    return new Promise((resolve, reject) => {
      const endRequest = this.#currentConnection.track(false, () => reject(new NotConnectedError("flush")));
      this.#currentTransport
        .flush()
        .then(resolve, reject)
        .finally(() => endRequest());
    });
  }

  onStatus(listener: (status: TransportStatus) => void): Subscription {
    const uniqueListener = (status: TransportStatus): void => listener(status);
    this.#listeners.add(uniqueListener);
    return { unsubscribe: () => void this.#listeners.delete(uniqueListener) };
  }

  isDirect(subject: string): boolean {
    return this.#currentTransport.isDirect(subject);
  }

  publish(...publishArguments: Parameters<Transport["publish"]>): boolean {
    return this.#currentTransport.publish(...publishArguments);
  }

  subscribe(...subscribeArguments: Parameters<Transport["subscribe"]>): Subscription {
    return this.#currentTransport.subscribe(...subscribeArguments);
  }

  openInbox(...inboxArguments: Parameters<Transport["openInbox"]>): Inbox {
    return this.#currentTransport.openInbox(...inboxArguments);
  }

  serve(...serveArguments: Parameters<Transport["serve"]>): ReturnType<Transport["serve"]> {
    return this.#currentTransport.serve(...serveArguments);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const connection of this.#drainingConnections) connection.giveUp();
    await this.#currentTransport[Symbol.asyncDispose]();
  }

  get #currentTransport(): Transport {
    return this.#currentConnection.transport;
  }

  readonly #notifyListeners = (status: TransportStatus): void => {
    for (const listener of [...this.#listeners]) if (this.#listeners.has(listener)) listener(status);
  };
}
