import { createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { startTimer } from "@quorate/base";
import { listenOn } from "@quorate/http-server";
import type { Logger } from "@quorate/telemetry";
import { TlsTermination, type TlsOptions } from "@quorate/tls";
import { PREFACE, refuseConnection } from "@quorate/grpc";
import type { ConnectionLimits } from "../../middleware/limits/connection-limits";

export interface ClientPortOptions {
  /** The URL to listen on, in a form that `listenUrl` accepts. Port 0 chooses a free port. */
  readonly url: string;
  /**
   * A client that has not sent its first bytes after this many milliseconds is disconnected. Default:
   * {@link FIRST_BYTES_TIMEOUT_MS}.
   */
  readonly sniffMs?: number;
  /** If set, TLS connections are accepted. */
  readonly tls?: TlsOptions | undefined;
  /** Whether plain connections are accepted. Default: only without `tls`. */
  readonly plain?: boolean;
  /** The limits on the number of connections. Default: every connection is served. */
  readonly limits?: ConnectionLimits;
}

/**
 * Serves a connection. The handler gets a paused socket from which no bytes have been consumed, and must
 * handle the socket's errors.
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
const FIRST_BYTES_TIMEOUT_MS = 10_000;

/** The response to `http://` on a TLS port, as Go's servers send it. */
const PLAINTEXT_ON_TLS_RESPONSE =
  "HTTP/1.0 400 Bad Request\r\nConnection: close\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/**
 * The port that etcd's clients connect to, shared by gRPC and HTTP/1. The protocol is detected from a
 * connection's first bytes. This is also done inside TLS, because not all clients negotiate the protocol with
 * ALPN.
 */
export class ClientPort implements AsyncDisposable {
  /** The new connections whose first bytes are awaited, to detect their protocol. */
  readonly #socketsBeingSniffed = new Set<Socket>();
  readonly #firstBytesTimeoutMs: number;
  readonly #server: Server;
  readonly #tls: TlsTermination | undefined;
  readonly #acceptsPlaintext: boolean;
  readonly #limits: ConnectionLimits | undefined;
  #url: string;

  private constructor(
    options: ClientPortOptions,
    private readonly servers: ProtocolServers,
  ) {
    this.#url = options.url;
    this.#firstBytesTimeoutMs = options.sniffMs ?? FIRST_BYTES_TIMEOUT_MS;
    this.#limits = options.limits;
    this.#acceptsPlaintext = options.plain ?? options.tls === undefined;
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
      const limitDecision = this.#limits?.admit(socket) ?? "served";
      if (limitDecision === "dropped") socket.destroy();
      else this.#sniff(socket, false, limitDecision === "refused");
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

  /** The URL on which this port listens, with the actual port number. */
  get url(): string {
    return this.#url;
  }

  /** The actual port number, or 0 after `stop`. */
  get port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? 0;
  }

  /** Accepts no more connections and closes those whose protocol isn't known yet. Idempotent. */
  stop(): void {
    this.#server.close();
    for (const socket of this.#socketsBeingSniffed) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop();
  }

  #dispatch(socket: Socket, protocol: SniffedProtocol, isEncrypted: boolean): void {
    if (protocol === "tls") {
      if (this.#tls !== undefined && !isEncrypted) this.#tls.accept(socket);
      else refuse(socket); // a TLS client reports the closed connection at once
      return;
    }
    if (!isEncrypted && !this.#acceptsPlaintext)
      return refuse(socket, protocol === "http1" ? PLAINTEXT_ON_TLS_RESPONSE : "");
    // Only HTTP/1 clients half-close a connection. An HTTP/2 client that closes its side has disconnected.
    if (protocol === "http2") socket.allowHalfOpen = false;
    this.servers[protocol](socket, isEncrypted);
  }

  /**
   * Reads a connection's first bytes to detect its protocol. Then it passes the connection on, or refuses it
   * in that protocol if `isRefused` is set.
   */
  #sniff(socket: Socket, isEncrypted: boolean, isRefused = false): void {
    let receivedBytes: Buffer | undefined;
    const destroySocket = (): void => void socket.destroy();
    const stopSniffing = (): void => {
      sniffTimer.cancel();
      this.#socketsBeingSniffed.delete(socket);
      this.#limits?.endPending(socket);
    };
    const sniffTimer = startTimer(this.#firstBytesTimeoutMs, () => {
      this.#limits?.countFirstBytesTimeout();
      destroySocket();
    });
    this.#socketsBeingSniffed.add(socket);
    this.#limits?.awaitFirstBytes(socket);
    const detectProtocol = (chunk: Buffer): void => {
      receivedBytes = receivedBytes === undefined ? chunk : Buffer.concat([receivedBytes, chunk]);
      const protocol = sniffProtocol(receivedBytes);
      if (protocol === undefined) return;
      stopSniffing();
      socket
        .off("data", detectProtocol)
        .off("end", destroySocket)
        .off("error", destroySocket)
        .off("close", stopSniffing);
      // Put the sniffed bytes back, so that the protocol's server reads the connection from its start.
      socket.pause();
      socket.unshift(receivedBytes);
      if (isRefused) return refuseAtLimit(socket, protocol);
      this.#dispatch(socket, protocol, isEncrypted);
    };
    socket
      .on("data", detectProtocol)
      .on("end", destroySocket)
      .on("error", destroySocket)
      .on("close", stopSniffing);
  }
}

function refuse(socket: Socket, response = ""): void {
  socket.on("error", () => socket.destroy());
  socket.end(response, () => socket.destroy());
}

export type SniffedProtocol = "http1" | "http2" | "tls";

const TLS_HANDSHAKE_FIRST_BYTE = 0x16;

/**
 * Detects the protocol from the first bytes of a client. Anything that is neither TLS nor HTTP/2 counts as
 * HTTP/1, whose parser answers 400 to invalid bytes.
 *
 * @param firstBytes Everything received so far.
 * @returns `undefined` while more bytes are needed. HTTP/2 needs its whole preface of 24 bytes.
 */
export function sniffProtocol(firstBytes: Uint8Array): SniffedProtocol | undefined {
  if (firstBytes[0] === TLS_HANDSHAKE_FIRST_BYTE) return "tls";
  const comparedLength = Math.min(firstBytes.length, PREFACE.length);
  if (PREFACE.compare(firstBytes, 0, comparedLength, 0, comparedLength) !== 0) return "http1";
  return comparedLength < PREFACE.length ? undefined : "http2";
}

const REFUSAL_REASON = "too many connections";
const HTTP1_REFUSAL_RESPONSE = `HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nRetry-After: 1\r\nContent-Length: ${REFUSAL_REASON.length + 1}\r\n\r\n${REFUSAL_REASON}\n`;
/** How long a refused connection stays open, so that the client can read the reason. */
const REFUSAL_LINGER_MS = 1000;

/**
 * Tells a client that the gateway has too many connections, and closes the connection. A TLS connection is
 * closed without a message, because the handshake would cost too much.
 */
function refuseAtLimit(socket: Socket, protocol: SniffedProtocol): void {
  socket.on("error", () => socket.destroy());
  if (protocol === "tls") return void socket.destroy();
  const closeTimer = startTimer(REFUSAL_LINGER_MS, () => socket.destroy());
  socket.once("close", () => closeTimer.cancel());
  // Keep reading. If the socket were closed with unread data, the operating system would reset the connection
  // and drop the response.
  socket.on("end", () => socket.destroy()).resume();
  if (protocol === "http2") refuseConnection(socket, REFUSAL_REASON);
  else socket.end(HTTP1_REFUSAL_RESPONSE);
}
