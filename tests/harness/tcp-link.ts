import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";

/** The faults for the data in one direction: blocked, delayed or throttled. */
export interface LinkShape {
  /** No data pass, and neither side notices, not even when the other one closes the connection. */
  readonly blocked?: boolean;
  readonly delayMs?: number;
  readonly bytesPerSecond?: number;
}

/** "forth" is the direction away from the side that has connected. */
export type LinkDirection = "forth" | "back";

/**
 * The maximum amount of delayed data in each direction of a connection. Beyond it, the link stops reading.
 */
const WAITING_BYTES_MAX = 1024 * 1024;
/** A client identifies itself within this many bytes. */
const HANDSHAKE_BYTES = 4096;
const OPEN: LinkShape = {};

/**
 * A port that forwards to another port of this machine. The link can be cut, delayed, throttled, blocked in
 * one direction, or made half-open.
 */
export class TcpLink implements AsyncDisposable {
  readonly #connections = new Set<Connection>();
  readonly #shapes: Record<LinkDirection, LinkShape> = { forth: OPEN, back: OPEN };
  #refusedHandshake: RegExp | undefined;
  #isCut = false;
  /** The bytes that the accepting side has sent on all connections. */
  bytesBack = 0;
  #isRefusedPort: ((port: number) => Promise<boolean>) | undefined;

  private constructor(
    private readonly server: Server,
    private readonly targetPort: number,
  ) {
    server.on("connection", (client) => void this.#accept(client));
  }

  /**
   * Opens a link to `targetPort`.
   *
   * @param listenAt Default: any free port of 127.0.0.1.
   */
  static async open(targetPort: number, listenAt = { host: "127.0.0.1", port: 0 }): Promise<TcpLink> {
    const server = createServer();
    await new Promise<void>((listening, failed) => {
      server.once("error", failed);
      server.listen(listenAt, listening);
    });
    return new TcpLink(server, targetPort);
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /** Closes all connections, and refuses new ones. */
  cut(): void {
    this.#isCut = true;
    for (const connection of this.#connections) connection.destroy();
  }

  /**
   * Closes the connections that come from certain ports, also new ones. A new connection waits until `isFrom`
   * has answered.
   */
  async cutPorts(isFrom: (port: number) => Promise<boolean>): Promise<void> {
    this.#isRefusedPort = isFrom;
    for (const connection of [...this.#connections])
      if (await isFrom(connection.clientPort)) connection.destroy();
  }

  /**
   * Closes the connections whose first bytes match `handshake`, also new ones. This cuts off one of several
   * clients that connect here.
   */
  cutFrom(handshake: RegExp): void {
    this.#refusedHandshake = handshake;
    for (const connection of this.#connections) this.#closeIfRefused(connection);
  }

  /**
   * Closes all connections only on the accepting side. The connecting side doesn't notice. New connections
   * work.
   */
  halfOpen(): void {
    for (const connection of this.#connections) connection.abandonClient();
  }

  shape(direction: LinkDirection, shape: LinkShape): void {
    this.#shapes[direction] = shape;
    for (const connection of this.#connections) connection.reshape(direction, shape);
  }

  /** Restores the link. Closed connections stay closed, and delayed data arrive. */
  heal(): void {
    this.#refusedHandshake = undefined;
    this.#isCut = false;
    this.#isRefusedPort = undefined;
    this.shape("forth", OPEN);
    this.shape("back", OPEN);
    for (const connection of this.#connections) connection.endAbandoned();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    await new Promise((closed) => this.server.close(closed));
  }

  async #accept(client: Socket): Promise<void> {
    client.on("error", () => undefined);
    const isRefused =
      this.#isRefusedPort !== undefined &&
      (await this.#isRefusedPort(client.remotePort ?? 0).catch(() => true));
    if (isRefused || this.#isCut || client.destroyed) return void client.destroy();
    const upstream = connect(this.targetPort, "127.0.0.1");
    const connection = new Connection(client, upstream, { ...this.#shapes }, () =>
      this.#connections.delete(connection),
    );
    upstream.prependListener("data", ({ length }: Buffer) => (this.bytesBack += length));
    this.#connections.add(connection);
    client.prependListener("data", (bytes: Buffer) => {
      if (connection.firstBytes.length >= HANDSHAKE_BYTES) return;
      connection.firstBytes += bytes.toString("latin1", 0, HANDSHAKE_BYTES);
      this.#closeIfRefused(connection);
    });
  }

  #closeIfRefused(connection: Connection): void {
    if (this.#refusedHandshake?.test(connection.firstBytes) === true) connection.destroy();
  }
}

class Connection {
  /** The first bytes of the side that has connected. */
  firstBytes = "";
  readonly clientPort: number;
  readonly #pipes: Record<LinkDirection, Pipe>;
  #isAbandoned = false;

  constructor(
    private readonly client: Socket,
    private readonly upstream: Socket,
    shapes: Record<LinkDirection, LinkShape>,
    onClosed: () => void,
  ) {
    this.clientPort = client.remotePort ?? 0;
    for (const socket of [client, upstream]) socket.setNoDelay(true).on("error", () => undefined);
    this.#pipes = {
      forth: new Pipe(client, upstream, shapes.forth),
      back: new Pipe(upstream, client, shapes.back),
    };
    client.once("close", () => {
      if (this.#isAbandoned || upstream.destroyed) onClosed();
    });
    upstream.once("close", () => {
      if (!this.#isAbandoned && client.destroyed) onClosed();
    });
  }

  reshape(direction: LinkDirection, shape: LinkShape): void {
    this.#pipes[direction].reshape(shape);
  }

  destroy(): void {
    this.client.destroy();
    this.upstream.destroy();
  }

  abandonClient(): void {
    this.#isAbandoned = true;
    for (const pipe of Object.values(this.#pipes)) pipe.abandon();
    this.upstream.destroy();
    this.client.resume(); // discards the data
  }

  endAbandoned(): void {
    if (this.#isAbandoned) this.client.destroy();
  }
}

interface DelayedChunk {
  readonly bytes: Buffer;
  dueAt: number;
}

/** One direction of a connection. */
class Pipe {
  readonly #queue: DelayedChunk[] = [];
  #queuedBytes = 0;
  #timer: NodeJS.Timeout | undefined;
  #isSourceClosed = false;
  #isAbandoned = false;

  constructor(
    private readonly from: Socket,
    private readonly to: Socket,
    private shape: LinkShape,
  ) {
    from.on("data", (bytes) => this.#enqueue(bytes as Buffer));
    from.once("close", () => {
      this.#isSourceClosed = true;
      this.#pump();
    });
    to.on("drain", () => this.#pump());
    to.once("close", () => clearTimeout(this.#timer));
  }

  reshape(shape: LinkShape): void {
    this.shape = shape;
    if (shape.delayMs === undefined && shape.bytesPerSecond === undefined)
      for (const chunk of this.#queue) chunk.dueAt = 0;
    this.#pump();
  }

  abandon(): void {
    this.#isAbandoned = true;
    clearTimeout(this.#timer);
    this.#queue.length = 0;
  }

  #enqueue(bytes: Buffer): void {
    if (this.#isAbandoned) return;
    const now = performance.now();
    const { delayMs = 0, bytesPerSecond = Infinity } = this.shape;
    const after = Math.max(now, this.#queue.at(-1)?.dueAt ?? 0);
    const dueAt = Math.max(now + delayMs, after + (bytes.length * 1000) / bytesPerSecond);
    this.#queue.push({ bytes, dueAt });
    this.#queuedBytes += bytes.length;
    this.#pump();
    if (this.#queuedBytes > WAITING_BYTES_MAX) this.from.pause();
  }

  #pump(): void {
    clearTimeout(this.#timer);
    if (this.shape.blocked === true || this.#isAbandoned || this.to.destroyed) return;
    for (let head = this.#queue[0]; head !== undefined; head = this.#queue[0]) {
      const waitMs = head.dueAt - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#pump(), waitMs);
        return;
      }
      if (this.to.writableLength > WAITING_BYTES_MAX) return; // continues at "drain"
      this.#queue.shift();
      this.#queuedBytes -= head.bytes.length;
      this.to.write(head.bytes);
    }
    if (this.#isSourceClosed) this.to.end();
    else if (this.from.isPaused()) this.from.resume();
  }
}
