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

interface Pending {
  readonly isWrite: boolean;
  readonly end: (result: RequestResult) => void;
}

/** One connection with its requests in flight. */
class TrackedConnection {
  readonly #pending = new Set<Pending>();
  #isDraining = false;
  isClosed = false;

  constructor(readonly transport: Transport) {}

  /**
   * Registers a request, and returns the function that ends it. Only its first call counts. Without a result,
   * the callback isn't called.
   *
   * @returns The function that ends the request. Only its first call counts. Without a result, the callback
   *   isn't called.
   */
  track(isWrite: boolean, callback: Pending["end"]): (result?: RequestResult) => void {
    const end = (result?: RequestResult): void => {
      if (!this.#pending.delete(request)) return;
      if (result !== undefined) callback(result);
      if (this.#isDraining && this.#pending.size === 0) this.giveUp();
    };
    const request = { isWrite, end };
    this.#pending.add(request);
    return end;
  }

  /** Ends the reads, and closes the connection after the last write. */
  leave(): void {
    this.#isDraining = true;
    for (const request of [...this.#pending]) if (!request.isWrite) request.end(DISCONNECTED);
    if (this.#pending.size === 0) this.giveUp();
  }

  /** Closes the connection. Its writes end with an unknown outcome. */
  giveUp(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const request of [...this.#pending]) request.end(DISCONNECTED);
    void this.transport[Symbol.asyncDispose]();
  }
}

/** A connection that the client has left. It stays open for the responses to its writes. */
export type LeftConnection = Readonly<Pick<TrackedConnection, "isClosed" | "giveUp">>;

const DISCONNECTED: RequestResult = { kind: "no-answer", why: "disconnected" };

/**
 * A transport that can switch to another connection. To its users a switch looks like a reconnect, except
 * that writes in flight may still get their responses. Subscriptions stay with their connection, so their
 * owners subscribe again when the status is "connected".
 */
export class MovingTransport implements Transport {
  /** Counts the moves. */
  moves = 0;
  #tracked: TrackedConnection;
  #draining: TrackedConnection[] = [];
  #statusSubscription: Subscription;
  /** Set while the listeners are told of a move. */
  #isMoving = false;
  readonly #listeners = new Set<(status: TransportStatus) => void>();

  constructor(first: Transport) {
    this.#tracked = new TrackedConnection(first);
    this.#statusSubscription = first.onStatus(this.#notifyListeners);
  }

  get status(): TransportStatus {
    return this.#isMoving ? "disconnected" : this.#current.status;
  }

  get wholeBytesMax(): number | undefined {
    return this.#current.wholeBytesMax;
  }

  inboxPrefix(): string {
    return this.#current.inboxPrefix?.() ?? ANONYMOUS_INBOX;
  }

  /**
   * Sends all further messages to `next`. Reads in flight end at once, so that their callers repeat them
   * there.
   */
  moveTo(next: Transport): LeftConnection {
    const old = this.#tracked;
    this.#statusSubscription.unsubscribe();
    this.#isMoving = true;
    if (old.transport.status === "connected") this.#notifyListeners("disconnected");
    this.#isMoving = false;
    this.#tracked = new TrackedConnection(next);
    this.#draining = [...this.#draining.filter(({ isClosed }) => !isClosed), old];
    this.#statusSubscription = next.onStatus(this.#notifyListeners);
    this.moves += 1;
    old.leave();
    if (next.status === "connected") this.#notifyListeners("connected");
    return old;
  }

  request(
    subject: string,
    payload: Uint8Array,
    options: InstanceRequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const end = this.#tracked.track(options.isWrite === true, callback);
    try {
      this.#current.request(subject, payload, options, end);
    } catch (error) {
      end();
      throw error;
    }
  }

  flush(): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = this.#tracked.track(false, () => reject(new NotConnectedError("flush")));
      this.#current
        .flush()
        .then(resolve, reject)
        .finally(() => end());
    });
  }

  onStatus(listener: (status: TransportStatus) => void): Subscription {
    const wrapper = (status: TransportStatus): void => listener(status);
    this.#listeners.add(wrapper);
    return { unsubscribe: () => void this.#listeners.delete(wrapper) };
  }

  isDirect(subject: string): boolean {
    return this.#current.isDirect(subject);
  }

  publish(...message: Parameters<Transport["publish"]>): boolean {
    return this.#current.publish(...message);
  }

  subscribe(...subscription: Parameters<Transport["subscribe"]>): Subscription {
    return this.#current.subscribe(...subscription);
  }

  openInbox(...inbox: Parameters<Transport["openInbox"]>): Inbox {
    return this.#current.openInbox(...inbox);
  }

  serve(...service: Parameters<Transport["serve"]>): ReturnType<Transport["serve"]> {
    return this.#current.serve(...service);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const connection of this.#draining) connection.giveUp();
    await this.#current[Symbol.asyncDispose]();
  }

  get #current(): Transport {
    return this.#tracked.transport;
  }

  readonly #notifyListeners = (status: TransportStatus): void => {
    for (const listener of [...this.#listeners]) if (this.#listeners.has(listener)) listener(status);
  };
}
