import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";

/** The treatment of data in one direction. */
export interface LinkShape {
  /** No data pass, and neither side is told, not even when the other one closes the connection. */
  readonly blocked?: boolean;
  readonly delayMs?: number;
  readonly bytesPerSecond?: number;
}

/** "forth" is the direction away from the side that has connected. */
export type LinkDirection = "forth" | "back";

/** The maximum amount of delayed data in each direction of a connection. Beyond it, the link stops reading. */
const WAITING_BYTES_MAX = 1024 * 1024;
/** A side names itself within this many bytes. */
const GREETING_BYTES = 4096;
const OPEN: LinkShape = {};

/**
 * A port that forwards to another port of this machine. The link can be cut, delayed, throttled, blocked in one
 * direction, or made half-open.
 */
export class TcpLink implements AsyncDisposable {
  readonly #connections = new Set<Connection>();
  readonly #shapes: Record<LinkDirection, LinkShape> = { forth: OPEN, back: OPEN };
  #refused: RegExp | undefined;
  #isCut = false;
  /** The bytes that the accepting side has sent on all connections. */
  bytesBack = 0;
  #isRefused: ((port: number) => Promise<boolean>) | undefined;

  private constructor(
    private readonly server: Server,
    private readonly targetPort: number,
  ) {
    server.on("connection", (near) => void this.#accept(near));
  }

  /** @param at Default: any free port of 127.0.0.1. */
  static async open(targetPort: number, at = { host: "127.0.0.1", port: 0 }): Promise<TcpLink> {
    const server = createServer();
    await new Promise<void>((listening, failed) => {
      server.once("error", failed);
      server.listen(at, listening);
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

  /** Closes the connections that come from certain ports, also new ones. A new connection waits until `isFrom` has answered. */
  async cutPorts(isFrom: (port: number) => Promise<boolean>): Promise<void> {
    this.#isRefused = isFrom;
    for (const connection of [...this.#connections])
      if (await isFrom(connection.nearPort)) connection.destroy();
  }

  /** Closes the connections whose first bytes match `greeting`, also new ones. This cuts one of several sides that connect here. */
  cutFrom(greeting: RegExp): void {
    this.#refused = greeting;
    for (const connection of this.#connections) this.#screen(connection);
  }

  /** Closes all connections only on the accepting side. The connecting side is not told. New connections work. */
  halfOpen(): void {
    for (const connection of this.#connections) connection.abandonNear();
  }

  shape(direction: LinkDirection, shape: LinkShape): void {
    this.#shapes[direction] = shape;
    for (const connection of this.#connections) connection.reshape(direction, shape);
  }

  /** Restores the link. Closed connections stay closed, and delayed data arrive. */
  heal(): void {
    this.#refused = undefined;
    this.#isCut = false;
    this.#isRefused = undefined;
    this.shape("forth", OPEN);
    this.shape("back", OPEN);
    for (const connection of this.#connections) connection.endAbandoned();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    await new Promise((closed) => this.server.close(closed));
  }

  async #accept(near: Socket): Promise<void> {
    near.on("error", () => undefined);
    const isRefused =
      this.#isRefused !== undefined && (await this.#isRefused(near.remotePort ?? 0).catch(() => true));
    if (isRefused || this.#isCut || near.destroyed) return void near.destroy();
    const far = connect(this.targetPort, "127.0.0.1");
    const connection = new Connection(near, far, { ...this.#shapes }, () =>
      this.#connections.delete(connection),
    );
    far.prependListener("data", ({ length }: Buffer) => (this.bytesBack += length));
    this.#connections.add(connection);
    near.prependListener("data", (bytes: Buffer) => {
      if (connection.greeting.length >= GREETING_BYTES) return;
      connection.greeting += bytes.toString("latin1", 0, GREETING_BYTES);
      this.#screen(connection);
    });
  }

  #screen(connection: Connection): void {
    if (this.#refused?.test(connection.greeting) === true) connection.destroy();
  }
}

class Connection {
  /** The first bytes of the side that has connected. */
  greeting = "";
  readonly nearPort: number;
  readonly #pipes: Record<LinkDirection, Pipe>;
  #isAbandoned = false;

  constructor(
    private readonly near: Socket,
    private readonly far: Socket,
    shapes: Record<LinkDirection, LinkShape>,
    over: () => void,
  ) {
    this.nearPort = near.remotePort ?? 0;
    for (const socket of [near, far]) socket.setNoDelay(true).on("error", () => undefined);
    this.#pipes = { forth: new Pipe(near, far, shapes.forth), back: new Pipe(far, near, shapes.back) };
    near.once("close", () => {
      if (this.#isAbandoned || far.destroyed) over();
    });
    far.once("close", () => {
      if (!this.#isAbandoned && near.destroyed) over();
    });
  }

  reshape(direction: LinkDirection, shape: LinkShape): void {
    this.#pipes[direction].reshape(shape);
  }

  destroy(): void {
    this.near.destroy();
    this.far.destroy();
  }

  abandonNear(): void {
    this.#isAbandoned = true;
    for (const pipe of Object.values(this.#pipes)) pipe.abandon();
    this.far.destroy();
    this.near.resume(); // discards the data
  }

  endAbandoned(): void {
    if (this.#isAbandoned) this.near.destroy();
  }
}

interface Held {
  readonly bytes: Buffer;
  dueAt: number;
}

/** One direction of a connection. */
class Pipe {
  readonly #held: Held[] = [];
  #heldBytes = 0;
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;
  #isAbandoned = false;

  constructor(
    private readonly from: Socket,
    private readonly to: Socket,
    private shape: LinkShape,
  ) {
    from.on("data", (bytes) => this.#take(bytes as Buffer));
    from.once("close", () => {
      this.#isOver = true;
      this.#pump();
    });
    to.on("drain", () => this.#pump());
    to.once("close", () => clearTimeout(this.#timer));
  }

  reshape(shape: LinkShape): void {
    this.shape = shape;
    if (shape.delayMs === undefined && shape.bytesPerSecond === undefined)
      for (const held of this.#held) held.dueAt = 0;
    this.#pump();
  }

  abandon(): void {
    this.#isAbandoned = true;
    clearTimeout(this.#timer);
    this.#held.length = 0;
  }

  #take(bytes: Buffer): void {
    if (this.#isAbandoned) return;
    const now = performance.now();
    const { delayMs = 0, bytesPerSecond = Infinity } = this.shape;
    const after = Math.max(now, this.#held.at(-1)?.dueAt ?? 0);
    const dueAt = Math.max(now + delayMs, after + (bytes.length * 1000) / bytesPerSecond);
    this.#held.push({ bytes, dueAt });
    this.#heldBytes += bytes.length;
    this.#pump();
    if (this.#heldBytes > WAITING_BYTES_MAX) this.from.pause();
  }

  #pump(): void {
    clearTimeout(this.#timer);
    if (this.shape.blocked === true || this.#isAbandoned || this.to.destroyed) return;
    for (let head = this.#held[0]; head !== undefined; head = this.#held[0]) {
      const waitMs = head.dueAt - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#pump(), waitMs);
        return;
      }
      if (this.to.writableLength > WAITING_BYTES_MAX) return; // continues at "drain"
      this.#held.shift();
      this.#heldBytes -= head.bytes.length;
      this.to.write(head.bytes);
    }
    if (this.#isOver) this.to.end();
    else if (this.from.isPaused()) this.from.resume();
  }
}
