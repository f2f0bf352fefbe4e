import { createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { startTimer } from "@quorate/base";
import { listenOn } from "@quorate/http-server";
import type { Logger } from "@quorate/telemetry";
import { TlsTermination, type TlsOptions } from "@quorate/tls";
import { PREFACE, refuseConnection } from "@quorate/grpc";
import type { ConnectionLimits } from "../../middleware/limits/connection-limits";

export interface ClientPortOptions {
  /** The address to listen on, as `listenUrl` allows. Port 0 chooses a free one. */
  readonly url: string;
  /**
   * A client that has not sent its first bytes after this many milliseconds is disconnected. Default:
   * {@link SNIFF_MS}.
   */
  readonly sniffMs?: number;
  /** If set, TLS connections are accepted. */
  readonly tls?: TlsOptions | undefined;
  /** Whether plain connections are accepted. Default: only without `tls`. */
  readonly plain?: boolean;
  /** Default: every connection is served. */
  readonly limits?: ConnectionLimits;
}

/**
 * Serves a connection. Gets a paused socket with all bytes from the first one on, and must handle its errors.
 */
export type SocketHandler = (socket: Socket, isEncrypted: boolean) => void;

/** The servers for each protocol. */
export interface ProtocolServers {
  readonly http1: SocketHandler;
  readonly http2: SocketHandler;
  /** Logs refused clients and replaced certificates. */
  readonly logger?: Pick<Logger, "info" | "warn">;
}

/**
 * How long a new connection may take to send its first bytes. Clients send them at once, and idle connections
 * must not pile up.
 */
const SNIFF_MS = 10_000;

/** The response to `http://` on a TLS port, as Go's servers send it. */
const PLAINTEXT_ON_TLS_RESPONSE =
  "HTTP/1.0 400 Bad Request\r\nConnection: close\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/**
 * The port that etcd's clients connect to. gRPC and HTTP/1 share it. The first bytes tell them apart, also
 * inside TLS, since not all clients negotiate the protocol (ALPN).
 */
export class ClientPort implements AsyncDisposable {
  readonly #sniffing = new Set<Socket>();
  readonly #sniffMs: number;
  readonly #server: Server;
  readonly #tls: TlsTermination | undefined;
  readonly #acceptsPlain: boolean;
  readonly #limits: ConnectionLimits | undefined;
  #url: string;

  private constructor(
    options: ClientPortOptions,
    private readonly servers: ProtocolServers,
  ) {
    this.#url = options.url;
    this.#sniffMs = options.sniffMs ?? SNIFF_MS;
    this.#limits = options.limits;
    this.#acceptsPlain = options.plain ?? options.tls === undefined;
    this.#tls =
      options.tls &&
      new TlsTermination(options.tls, {
        now: () => performance.now(),
        opened: (socket) => this.#sniff(socket, true),
        ...(servers.logger !== undefined && { logger: servers.logger }),
      });
    // Half-open: an HTTP/1 client may close its side after the request, and still read the response.
    // `noDelay`, as in Node's HTTP server, sends small responses at once.
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const admission = this.#limits?.admit(socket) ?? "served";
      if (admission === "dropped") socket.destroy();
      else this.#sniff(socket, false, admission === "refused");
    });
  }

  /**
   * @throws {ListenError} The address can't be used.
   * @throws {TlsFilesError} The certificates are invalid.
   */
  static async listen(options: ClientPortOptions, servers: ProtocolServers): Promise<ClientPort> {
    const clientPort = new ClientPort(options, servers);
    clientPort.#url = await listenOn(clientPort.#server, options.url);
    return clientPort;
  }

  /** The URL it listens on, with the real port. */
  get url(): string {
    return this.#url;
  }

  /** The port it listens on, or 0 after `stop`. */
  get port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? 0;
  }

  /** Accepts no more connections and closes those whose protocol isn't known yet. Idempotent. */
  stop(): void {
    this.#server.close();
    for (const socket of this.#sniffing) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop();
  }

  #dispatch(socket: Socket, protocol: SniffedProtocol, isEncrypted: boolean): void {
    if (protocol === "tls") {
      if (this.#tls !== undefined && !isEncrypted) this.#tls.accept(socket);
      else refuse(socket); // TLS clients report this at once
      return;
    }
    if (!isEncrypted && !this.#acceptsPlain)
      return refuse(socket, protocol === "http1" ? PLAINTEXT_ON_TLS_RESPONSE : "");
    // An HTTP/2 client that has closed its side is gone.
    if (protocol === "http2") socket.allowHalfOpen = false;
    this.servers[protocol](socket, isEncrypted);
  }

  #sniff(socket: Socket, isEncrypted: boolean, isRefused = false): void {
    let received: Buffer | undefined;
    const drop = (): void => void socket.destroy();
    const forget = (): void => {
      sniffTimer.cancel();
      this.#sniffing.delete(socket);
      this.#limits?.endPending(socket);
    };
    const sniffTimer = startTimer(this.#sniffMs, () => {
      this.#limits?.countFirstBytesTimeout();
      drop();
    });
    this.#sniffing.add(socket);
    this.#limits?.awaitFirstBytes(socket);
    const decide = (chunk: Buffer): void => {
      received = received === undefined ? chunk : Buffer.concat([received, chunk]);
      const protocol = sniffProtocol(received);
      if (protocol === undefined) return;
      forget();
      socket.off("data", decide).off("end", drop).off("error", drop).off("close", forget);
      // The servers read these bytes before they read from the connection.
      socket.pause();
      socket.unshift(received);
      if (isRefused) return refuseAtLimit(socket, protocol);
      this.#dispatch(socket, protocol, isEncrypted);
    };
    socket.on("data", decide).on("end", drop).on("error", drop).on("close", forget);
  }
}

function refuse(socket: Socket, response = ""): void {
  socket.on("error", () => socket.destroy());
  socket.end(response, () => socket.destroy());
}

export type SniffedProtocol = "http1" | "http2" | "tls";

const TLS_HANDSHAKE = 0x16;

/**
 * Detects the protocol from the first bytes of a client. Anything that is neither TLS nor HTTP/2 counts as
 * HTTP/1, whose parser answers 400 to invalid bytes.
 *
 * @param start Everything received so far.
 * @returns `undefined` while more bytes are needed. HTTP/2 needs its whole preface of 24 bytes.
 */
export function sniffProtocol(start: Uint8Array): SniffedProtocol | undefined {
  if (start[0] === TLS_HANDSHAKE) return "tls";
  const common = Math.min(start.length, PREFACE.length);
  if (PREFACE.compare(start, 0, common, 0, common) !== 0) return "http1";
  return common < PREFACE.length ? undefined : "http2";
}

const REFUSAL_REASON = "too many connections";
const HTTP1_REFUSAL = `HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nRetry-After: 1\r\nContent-Length: ${REFUSAL_REASON.length + 1}\r\n\r\n${REFUSAL_REASON}\n`;
/** The time that a refused client has to read the reason. */
const REFUSAL_LINGER_MS = 1000;

/**
 * Tells a client that the gateway has too many connections, and closes the client's connection. A TLS client
 * isn't told: the handshake costs too much.
 */
function refuseAtLimit(socket: Socket, protocol: SniffedProtocol): void {
  socket.on("error", () => socket.destroy());
  if (protocol === "tls") return void socket.destroy();
  const closeTimer = startTimer(REFUSAL_LINGER_MS, () => socket.destroy());
  socket.once("close", () => closeTimer.cancel());
  // Unread bytes of the client would make the system drop the response.
  socket.on("end", () => socket.destroy()).resume();
  if (protocol === "http2") refuseConnection(socket, REFUSAL_REASON);
  else socket.end(HTTP1_REFUSAL);
}
