import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { startTimer } from "@quorate/base";
import { createHttp1Server, type ConnectionHandler } from "@quorate/http-server";
import { HEADERS_TIMEOUT_MS } from "@quorate/memory";
import type { ClientLimit, LimitListener } from "../../middleware/limits/limit-counters";

export interface Http1ServerOptions {
  /** How long the headers of a request may take, in milliseconds. Default {@link HEADERS_TIMEOUT_MS}. */
  readonly headersMs?: number;
}

/**
 * Maps Node's socket error codes to the client limit that was exceeded. When such an error occurs, Node has
 * already responded with 431 or 408.
 */
const LIMIT_BY_ERROR_CODE: ReadonlyMap<unknown, ClientLimit> = new Map([
  ["HPE_HEADER_OVERFLOW", "header-bytes"],
  ["ERR_HTTP_REQUEST_TIMEOUT", "header-time"],
]);

/**
 * How long a connection without a request is kept. It is long, so that clients close their idle connections
 * first. If the server closed first, a request could already be on its way and would fail.
 */
const IDLE_CONNECTION_TIMEOUT_MS = 5 * 60_000;
/**
 * How long a half-closed connection stays open while nothing is sent on it. The server can't tell whether the
 * client is still waiting for the response or has disconnected.
 */
const HALF_CLOSED_IDLE_MS = 1000;

/** Serves HTTP/1. It does not listen: `ClientPort` hands it connections. */
export class Http1Server implements AsyncDisposable {
  readonly #server: Server;
  #runningRequestCount = 0;
  /** Completes `stop` if no request is running. Set only while the server stops. */
  #finishStopIfIdle: (() => void) | undefined;

  constructor(
    { headersMs = HEADERS_TIMEOUT_MS }: Http1ServerOptions,
    private readonly handler: ConnectionHandler,
    private readonly limitReached: LimitListener = () => undefined,
  ) {
    // Node's request timeout is turned off (`requestMs: 0`). `IncompleteRequests` limits the time for a unary
    // request's body instead, and a streaming request's body has no time limit.
    const limits = { headersMs, requestMs: 0, keepAliveMs: IDLE_CONNECTION_TIMEOUT_MS };
    this.#server = createHttp1Server(limits, (request, response) => this.#respond(request, response));
    // Node starts to enforce the header timeout only after the event "listening". This server never listens
    // itself, so emit the event by hand.
    this.#server.emit("listening");
  }

  /** Serves a connection, and owns it from now on. */
  accept(socket: Socket): void {
    this.#server.emit("connection", socket);
    socket.once("end", () => closeWhenIdle(socket));
    socket.once("close", () => {
      const limit = LIMIT_BY_ERROR_CODE.get((socket.errored as NodeJS.ErrnoException | null)?.code);
      if (limit !== undefined) this.limitReached(limit);
    });
    socket.resume();
  }

  /** Waits up to `graceMs` for running requests, then closes all connections. Idempotent. */
  async stop(graceMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = startTimer(graceMs, resolve);
      this.#finishStopIfIdle = () => {
        if (this.#runningRequestCount > 0) return;
        timer.cancel();
        resolve();
      };
      this.#server.closeIdleConnections();
      this.#finishStopIfIdle();
    });
    this.#server.closeAllConnections();
    this.#server.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(0);
  }

  #respond(request: IncomingMessage, response: ServerResponse): void {
    this.#runningRequestCount += 1;
    response.on("close", () => {
      this.#runningRequestCount -= 1;
      this.#finishStopIfIdle?.();
    });
    // While the server stops, it closes each connection after the response. Otherwise new requests could keep
    // it running.
    if (this.#finishStopIfIdle !== undefined) response.shouldKeepAlive = false;
    this.handler(request, response, (request.socket as Partial<TLSSocket>).encrypted === true);
  }
}

function closeWhenIdle(socket: Socket): void {
  let sentBytes = socket.bytesWritten;
  const timer = setInterval(() => {
    if (socket.writableLength === 0 && socket.bytesWritten === sentBytes) socket.destroy();
    sentBytes = socket.bytesWritten;
  }, HALF_CLOSED_IDLE_MS);
  socket.once("close", () => clearInterval(timer));
}
