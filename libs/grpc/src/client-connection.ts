import { connect, constants, type ClientHttp2Session, type IncomingHttpHeaders } from "node:http2";
import { connect as connectSocket, isIPv6, type Socket } from "node:net";
import { messageOf, startTimer, systemClock, type Clock } from "@quorate/base";
import type { TlsDialer } from "@quorate/tls";
import { readGrpcStatus } from "./headers";
import { frameMessage, MessageReader } from "./messages";
import { ServerProbe } from "./server-probe";
import { type GrpcStatus, GrpcCode } from "./status";

/** A parsed client URL of a gRPC server. */
export interface GrpcAddress {
  /** The address as the user wrote it. */
  readonly text: string;
  readonly isTls: boolean;
  readonly target: { readonly host: string; readonly port: number } | { readonly path: string };
}

export interface CallOptions {
  readonly timeoutMs: number;
  /** The token of a user who has logged in. */
  readonly token?: string | undefined;
}

export interface GrpcStream {
  /**
   * Sends one message on the stream.
   *
   * @param isLast Half-closes the stream after this message. A server may wait for the half-close before it
   *   responds.
   */
  send(message: Uint8Array, isLast?: boolean): void;
  pause(): void;
  resume(): void;
  cancel(): void;
}

export interface StreamListener {
  readonly message: (message: Uint8Array) => void;
  /** Called once when the stream ends. No message follows. */
  readonly ended: (status: GrpcStatus) => void;
}

/**
 * The maximum sizes of request and response messages, in bytes. A call with a larger message fails with
 * RESOURCE_EXHAUSTED.
 */
export interface MessageLimits {
  readonly request: number;
  readonly response: number;
}

const NO_LIMITS: MessageLimits = { request: Infinity, response: Infinity };

export interface DialOptions {
  readonly bytesMax?: MessageLimits;
  readonly tls: TlsDialer | undefined;
  readonly dialTimeoutMs: number;
  /** The clock for the keepalive pings. */
  readonly clock?: Clock;
}

export const DEADLINE_EXCEEDED_STATUS: GrpcStatus = {
  code: GrpcCode.DEADLINE_EXCEEDED,
  message: "context deadline exceeded",
};

/**
 * The HTTP/2 flow-control window of a stream: the server may send this many bytes while the stream is paused.
 */
const STREAM_WINDOW_BYTES = 1024 * 1024;
/**
 * Node's `maxSessionMemory`, in megabytes. Node resets streams while more than this amount waits to be sent.
 * Node's default of 10 MB is too low, because a data import sends more than that at once.
 */
const SESSION_MEMORY_MEGABYTES_MAX = 256;

/**
 * A client's gRPC connection to one server address. The connection closes itself if the server stops
 * answering pings.
 */
export class GrpcConnection implements Disposable {
  readonly #keepaliveProbe: ServerProbe;
  #openStreamCount = 0;
  /** The number of open streams that are unary calls, and so have a deadline. */
  #openUnaryCallCount = 0;
  /**
   * The last stream id in the server's GOAWAY frame. The server may have started to process the streams up to
   * this id.
   */
  #lastAcceptedStreamId = 0;

  private constructor(
    readonly address: GrpcAddress,
    private readonly session: ClientHttp2Session,
    private readonly socket: Socket,
    clock: Clock,
    private readonly bytesMax: MessageLimits,
  ) {
    const probe = new ServerProbe(clock, {
      hasCalls: () => this.#openStreamCount > 0,
      ping: () => {
        if (this.isOpen) session.ping((error) => error ?? probe.recordActivity());
        // The connection has received a GOAWAY, after which Node sends no pings. If only unary calls are
        // open, the connection counts as alive, because their deadlines detect a dead server. A watch stream
        // has no deadline. So if one is open, the probe is left to time out, which forces the stream to
        // reconnect.
        else if (this.#openUnaryCallCount === this.#openStreamCount) probe.recordActivity();
      },
      giveUp: () => this.#destroy(new Error("the server answers no ping")),
    });
    this.#keepaliveProbe = probe;
    socket.once("close", () => probe.stop());
    session.on("goaway", (_code: number, lastStreamId: number) => {
      this.#lastAcceptedStreamId = lastStreamId;
      setImmediate(() => this.#destroyIfDrained());
    });
  }

  /**
   * Connects to a gRPC server. Resolves when the server has sent its HTTP/2 settings, and rejects with the
   * reason if the server can't be reached.
   *
   * @param signal Aborts the connection attempt. The signal has no effect once the connection is open.
   */
  static open(
    address: GrpcAddress,
    { tls, dialTimeoutMs, clock = systemClock, bytesMax = NO_LIMITS }: DialOptions,
    signal?: AbortSignal,
  ): Promise<GrpcConnection> {
    const { target, isTls } = address;
    return new Promise((resolve, reject) => {
      const fail = (error: NodeJS.ErrnoException): void =>
        reject(
          error.code === "ERR_HTTP2_ERROR" ? new Error("it doesn't speak HTTP/2", { cause: error }) : error,
        );
      const startSession = (): void => {
        const session = connect(`${isTls ? "https" : "http"}://localhost`, {
          settings: { initialWindowSize: STREAM_WINDOW_BYTES, enablePush: false },
          maxSessionMemory: SESSION_MEMORY_MEGABYTES_MAX,
          createConnection: () => socket,
        });
        // The error listener is never removed, because an "error" event without a listener would end the
        // process.
        session.on("error", fail);
        session.once("remoteSettings", () => {
          cleanUp();
          session.setLocalWindowSize(16 * STREAM_WINDOW_BYTES);
          resolve(new GrpcConnection(address, session, socket, clock, bytesMax));
        });
        session.once("close", onClose);
        socket.off("close", onClose);
      };
      // The session begins only when the server's certificate is accepted.
      const socket: Socket = isTls
        ? tls!.connect({ ...target, ALPNProtocols: ["h2"] }, startSession)
        : connectSocket(target, startSession);
      const timer = startTimer(dialTimeoutMs, () => socket.destroy(new Error("no answer in time")));
      const abort = (): void => void socket.destroy();
      signal?.addEventListener("abort", abort);
      const cleanUp = (): void => {
        timer.cancel();
        signal?.removeEventListener("abort", abort);
      };
      const onClose = (): void => {
        cleanUp();
        reject(new Error("it closed the connection"));
      };
      socket.on("error", fail).once("close", onClose);
    });
  }

  /** False if the connection accepts no new calls. */
  get isOpen(): boolean {
    return !this.session.closed && !this.session.destroyed;
  }

  /**
   * Makes a unary call: sends one request message and receives one response message. The gRPC method at
   * `path` may also be a streaming method.
   */
  call(
    path: string,
    request: Uint8Array,
    { timeoutMs, token }: CallOptions,
    done: (status: GrpcStatus, response: Uint8Array | undefined) => void,
  ): void {
    if (request.length > this.bytesMax.request) {
      const message = `trying to send message larger than max (${request.length} vs. ${this.bytesMax.request})`;
      return process.nextTick(done, { code: GrpcCode.RESOURCE_EXHAUSTED, message }, undefined);
    }
    let response: Uint8Array | undefined;
    let hasTimedOut = false;
    this.#openUnaryCallCount += 1;
    const stream = this.#openHttp2Stream(
      path,
      { "grpc-timeout": `${Math.ceil(timeoutMs)}m`, token },
      {
        message: (message) => (response = message),
        ended: (status) => {
          this.#openUnaryCallCount -= 1;
          deadlineTimer.cancel();
          if (!hasTimedOut) done(status, response);
        },
      },
    );
    // The client enforces the deadline too, because a hung server can't.
    const deadlineTimer = startTimer(timeoutMs, () => {
      hasTimedOut = true;
      stream.cancel();
      done(DEADLINE_EXCEEDED_STATUS, undefined);
    });
    stream.send(request, true);
  }

  /**
   * Opens a streaming call.
   *
   * @param needsLeader If true, the server ends the stream when it has no leader.
   */
  openStream(
    path: string,
    token: string | undefined,
    listener: StreamListener,
    needsLeader: boolean = false,
  ): GrpcStream {
    return this.#openHttp2Stream(path, { token, ...(needsLeader && { hasleader: "true" }) }, listener);
  }

  [Symbol.dispose](): void {
    this.#destroy(undefined);
  }

  /**
   * Destroys the HTTP/2 session and the socket. If only the session were destroyed, the socket would wait for
   * a dead server to read the last frames.
   */
  #destroy(error: Error | undefined): void {
    this.session.destroy(error);
    this.socket.destroy();
  }

  #destroyIfDrained(): void {
    if (!this.isOpen && this.#openStreamCount === 0) this.#destroy(undefined);
  }

  #openHttp2Stream(
    path: string,
    headers: Readonly<Record<string, string | undefined>>,
    listener: StreamListener,
  ): GrpcStream {
    const { text, target } = this.address;
    if (!this.isOpen) {
      const status = {
        code: GrpcCode.UNAVAILABLE,
        message: `the connection to ${text} is closed`,
        wasNotSent: true,
      };
      process.nextTick(listener.ended, status);
      return CLOSED_STREAM;
    }
    const stream = this.session.request({
      ":method": "POST",
      // A proxy chooses the server by this header.
      ":authority":
        "path" in target
          ? "localhost"
          : `${isIPv6(target.host) ? `[${target.host}]` : target.host}:${target.port}`,
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
      ...headers,
    });
    const streamId = stream.id ?? 0;
    this.#openStreamCount += 1;
    // The message encoding is empty, because this client never offers compression.
    const reader = new MessageReader("", this.bytesMax.response);
    let status: GrpcStatus | undefined;
    let errorSuffix = "";
    const readHeaders = (receivedHeaders: IncomingHttpHeaders): void => {
      this.#keepaliveProbe.recordActivity();
      status ??= readGrpcStatus(receivedHeaders);
    };
    stream.on("response", readHeaders).on("trailers", readHeaders);
    const readData = (chunk: Buffer): void => {
      this.#keepaliveProbe.recordActivity();
      reader.push(chunk);
      for (let messageOrFault = reader.next(); messageOrFault !== undefined; messageOrFault = reader.next()) {
        if (!(messageOrFault instanceof Uint8Array)) {
          if (messageOrFault.code === "message-too-large")
            status = { code: GrpcCode.RESOURCE_EXHAUSTED, message: messageOrFault.detail, gotResponse: true };
          return void stream.destroy(new Error(messageOrFault.detail));
        }
        listener.message(messageOrFault);
      }
    };
    stream.on("data", readData);
    // A server or proxy may end its response while this side is still open.
    stream.on("end", () => stream.close());
    stream.on("error", (error: Error) => (errorSuffix = `: ${messageOf(error)}`));
    stream.on("close", () => {
      this.#openStreamCount -= 1;
      this.#destroyIfDrained();
      // If the connection ends while the stream is paused, Node emits no "data" events for the buffered
      // bytes, so they are read here.
      for (let chunk = stream.read() as Buffer | null; chunk !== null; chunk = stream.read() as Buffer | null)
        readData(chunk);
      const message = `the connection to ${text} broke before the answer came${errorSuffix}`;
      const wasNotSent =
        stream.rstCode === constants.NGHTTP2_REFUSED_STREAM && streamId > this.#lastAcceptedStreamId;
      listener.ended(status ?? { code: GrpcCode.UNAVAILABLE, message, wasNotSent });
    });
    return {
      send: (message, isLast) =>
        void (isLast === true ? stream.end(frameMessage(message)) : stream.write(frameMessage(message))),
      pause: () => void stream.pause(),
      resume: () => void stream.resume(),
      cancel: () => stream.resume().close(constants.NGHTTP2_CANCEL),
    };
  }
}

const ignore = (): void => undefined;
const CLOSED_STREAM: GrpcStream = { send: ignore, pause: ignore, resume: ignore, cancel: ignore };
